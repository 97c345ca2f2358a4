package capturer

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/internal/capture/pgcopy"
	"github.com/waltz-log/waltz/internal/capture/pgstream"
)

// mergePolls is for how many [Options.Poll] new transactions may prolong a merge before that is a problem.
const mergePolls = 5

// decoder turns the messages of the stream into commits.
type decoder struct {
	*recorder

	message pgstream.Message
	cells   []capture.Cell

	// The source transaction that is being received.
	inside  bool
	xid     uint32
	at      capture.LSN // where its commit starts
	changes int64
	visible bool           // a look has seen it
	ahead   *capture.Table // has got a value from a row that may be newer than the transaction; or nil
}

// between reports whether the stream is between two commits.
func (d *decoder) between() bool { return !d.inside && d.merge.until == 0 }

func (d *decoder) decode(ctx context.Context, block *pgstream.Block) error {
	for {
		more, err := block.Next(&d.message)
		if err != nil || !more {
			return err
		}
		if err := d.handle(ctx, &d.message); err != nil {
			return err
		}
		if err := d.relieve(ctx); err != nil {
			return err
		}
	}
}

func (d *decoder) handle(ctx context.Context, m *pgstream.Message) error {
	switch m.Type {
	case pgstream.Keepalive:
		d.keepalive(m.LSN, m.Time)
	case pgstream.Begin:
		d.inside = true
		d.xid = m.XID
		d.at = m.LSN
		d.changes = 0
		d.visible = false
		d.ahead = nil
	case pgstream.Commit:
		return d.commit(ctx, m.LSN, m.Time)
	case pgstream.Relation:
		d.routes.describe(m.Table, m.Columns)
		return d.await(ctx) // DDL may be the cause, and its repair must be known before the rows come
	case pgstream.Insert, pgstream.Update, pgstream.Delete:
		return d.rows(ctx, m)
	case pgstream.Truncate:
		return d.truncate(ctx, m.Tables)
	}
	return nil
}

func (d *decoder) keepalive(position capture.LSN, sent time.Time) {
	if d.inside || position <= d.passed {
		return
	}
	d.passed = position
	if position >= d.catalog.last.Flushed { // otherwise the source was there long before it said so
		d.passedTime = sent
	}
	if d.merge.until != 0 && position >= d.merge.until && !d.merge.repairing {
		d.end(true)
		d.endMerge()
	}
}

func (d *decoder) commit(ctx context.Context, position capture.LSN, committed time.Time) error {
	d.inside = false
	d.passed = position
	d.passedTime = committed
	d.witness = capture.Witness{At: d.at, Micros: committed.UnixMicro()}
	d.unseen = append(d.unseen, d.xid)
	if d.changes > 0 {
		d.board.transactions.Add(1)
		d.board.changes.Add(d.changes)
	}
	merged := d.merge.until != 0
	if d.ahead != nil {
		if err := d.prolongMerge(ctx, committed); err != nil {
			return err
		}
	}
	if position >= d.merge.until && !d.merge.repairing && d.out.hasOpen() {
		d.end(merged)
		d.endMerge()
	}
	return nil
}

// prolongMerge keeps the commit open until the stream has passed the reads for the last transaction.
func (d *decoder) prolongMerge(ctx context.Context, committed time.Time) error {
	horizon, err := pgcopy.Horizon(ctx, d.catalog.conn.Conn)
	if err != nil {
		return err
	}
	if d.merge.until == 0 {
		d.merge = merge{since: committed, began: d.catalog.last.Time}
	}
	d.merge.until = horizon
	if d.merge.problem == "" && committed.Sub(d.merge.began) > mergePolls*d.catalog.Poll {
		d.merge.problem = fmt.Sprintf("the views wait for a pause in the key changes of table %q, whose long values the source does not send: "+
			"give the table, or each of its partitions, REPLICA IDENTITY FULL (on PostgreSQL 18, only if it has no generated columns)", d.ahead.TableName)
		d.show()
	}
	return nil
}

func (d *decoder) endMerge() {
	reported := d.merge.problem != ""
	d.merge = merge{}
	if reported {
		d.show()
	}
}

// await makes sure that queries and the manifest know the transaction that is being received.
func (d *decoder) await(ctx context.Context) error {
	if d.visible {
		return nil
	}
	d.visible = true
	d.unseen = append(d.unseen, d.xid)
	return d.settle(ctx)
}

// explain makes sure that a relation's changes can be captured, or that a new copy stands in for them.
func (d *decoder) explain(ctx context.Context, oid uint32) error {
	if tables, _ := d.routes.doubts(oid, d.at); len(tables) == 0 {
		return nil
	}
	if err := d.await(ctx); err != nil {
		return err
	}
	d.routes.cover(oid)
	tables, known := d.routes.doubts(oid, d.at)
	if known || len(tables) == 0 {
		return d.renew(ctx, tables, "the source has sent rows with other columns or another key")
	}
	foreign, err := d.catalog.publishes(ctx, oid)
	if err != nil {
		return err
	}
	if foreign {
		d.routes.ignore(oid)
		return nil
	}
	return d.renew(ctx, tables, "the source has sent rows of a table that may have been a partition")
}

func (d *decoder) truncate(ctx context.Context, oids []uint32) error {
	for _, oid := range oids {
		if err := d.explain(ctx, oid); err != nil {
			return err
		}
	}
	whole, partitions := d.routes.truncated(oids, d.at)
	for _, t := range whole {
		d.add(capture.Truncate, t, nil)
	}
	if len(partitions) == 0 {
		return nil
	}
	return d.replan(ctx, causes{truncated: partitions}, false)
}

func (d *decoder) rows(ctx context.Context, m *pgstream.Message) error {
	if err := d.explain(ctx, m.Table); err != nil {
		return err
	}
	if err := d.checkLabels(ctx, m); err != nil {
		return err
	}
	for _, r := range d.routes.of(m.Table) {
		if skips(r.table, d.at) || rereads(r.table, m.Table, d.at) {
			continue
		}
		hasOld, hasNew := m.Type == pgstream.Delete || len(m.Old) > 0, m.Type != pgstream.Delete
		if hasOld && len(m.Old) != r.width || hasNew && len(m.New) != r.width {
			return fmt.Errorf("the source has sent a row of table %q that does not fit its own description", r.table.TableName)
		}
		if err := d.row(ctx, r, m); err != nil {
			return err
		}
	}
	return nil
}

func (d *decoder) row(ctx context.Context, r *route, m *pgstream.Message) error {
	if m.Type == pgstream.Update && r.keepsAll(m, d.manifest.Database.Version) {
		return nil
	}
	moves := m.Type == pgstream.Update && r.moves(m)
	if m.Type == pgstream.Delete || moves {
		d.cells = r.key(d.cells[:0], m.Old)
		if err := d.delete(ctx, r); err != nil {
			return err
		}
	}
	if m.Type == pgstream.Delete {
		return nil
	}
	d.cells = r.row(d.cells[:0], m, d.at)
	switch {
	case d.hasNullKey(r):
	case len(d.cells) == len(r.fields):
		d.add(capture.Put, r.table, d.cells)
	case !moves:
		d.add(capture.Patch, r.table, d.cells)
	default:
		return d.fetch(ctx, r)
	}
	return nil
}

// hasNullKey reports whether d.cells begin with a key that has a null. Such a row is gone when the key is back.
func (d *decoder) hasNullKey(r *route) bool {
	return mayLackKey(r.table, d.at) &&
		slices.ContainsFunc(d.cells, func(c capture.Cell) bool { return c.Value == nil && slices.Contains(r.table.Key, c.Column) })
}

// key returns the key with which d.cells begin.
func (d *decoder) key(r *route) []string {
	return xslices.Map(d.cells[:r.reads.Keys], func(c capture.Cell) string { return string(c.Value) })
}

// delete deletes the row whose key is in d.cells. If that may have been a duplicate, it reads the row that remains.
func (d *decoder) delete(ctx context.Context, r *route) error {
	if d.hasNullKey(r) {
		return nil
	}
	d.add(capture.Delete, r.table, d.cells)
	if !mayLackKey(r.table, d.at) {
		return nil
	}
	d.merge.reads++
	if d.copyIsFaster(r.table) {
		return d.renew(ctx, []*capture.Table{r.table}, "it has got another key, and many of its rows were deleted")
	}
	if err := d.await(ctx); err != nil {
		return err
	}
	read, _, err := r.reads.Row(ctx, d.catalog.conn.PgConn(), d.key(r), d.xid)
	if read != nil {
		d.add(capture.Put, r.table, r.complete(nil, read))
	}
	return err
}

// fetch adds a row under its new key, with the values that the source has not sent.
func (d *decoder) fetch(ctx context.Context, r *route) error {
	if err := d.await(ctx); err != nil {
		return err
	}
	if d.table(func(t *capture.Table) bool { return t.ID == r.table.ID }) == nil {
		return nil // the look has found a change, and a copy follows
	}
	read, exact, err := r.reads.Row(ctx, d.catalog.conn.PgConn(), d.key(r), d.xid)
	if err != nil {
		return err
	}
	if !exact {
		d.ahead = r.table
	}
	d.add(capture.Put, r.table, r.complete(d.cells, read))
	return nil
}

func (d *decoder) add(op capture.Op, t *capture.Table, cells []capture.Cell) {
	d.changes++
	d.out.add(&capture.Change{Op: op, Table: t.ID, Cells: cells})
}
