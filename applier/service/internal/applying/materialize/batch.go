package materialize

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/applier/internal/rowtype"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/internal/matview/upkeep"
	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/waltz"
)

// Around implements [report.Keeper]. If the reports fail, the error has the class retry. The next call
// then marks those whose data is the cause, or else leaves all of them outdated.
func (k *keeper) Around(ctx context.Context, tx model.View, batch []*model.Transaction, write func(own model.View) error) error {
	first := &batch[0].Committed
	if k.skips.take(first) {
		return write(tx)
	}
	b := &batchRun{keeper: k, tx: tx, conn: tx.Conn(), batch: batch, write: write}
	err := b.run(ctx)
	if _, classified := driver.ClassOf(err); err == nil || b.failed || classified || ctx.Err() != nil {
		return err
	}
	fault, known := k.Tables.Fault(err)
	if known && fault.Class.Transient() && (!fault.TooMuch || len(batch) > 1) {
		return err
	}
	k.skips.add(first)
	k.Logger.Warn("a batch is applied without the reports, which are then filled again", "partition", first.Partition, "reason", k.reasonOf(err))
	return driver.WithClass(driver.ClassRetry, err)
}

// reasonOf returns the text of an error, without values of rows.
func (k *keeper) reasonOf(err error) string {
	fault, known := k.Tables.Fault(err)
	if !known {
		return err.Error()
	}
	if e, is := errors.AsType[*upkeep.ViewError](err); is {
		fault.Code, fault.Text = e.FaultCode()
	}
	return fault.Code + " " + fault.Text
}

// skips has, for each partition, the first transaction of a batch whose next attempt keeps no reports.
type skips struct{ all sync.Map }

func (s *skips) add(c *waltz.Committed) { s.all.Store(c.Partition, c.ID) }

func (s *skips) take(c *waltz.Committed) bool { return s.all.CompareAndDelete(c.Partition, c.ID) }

// batchRun is one attempt to write a batch together with the reports.
type batchRun struct {
	*keeper
	tx    model.View
	conn  sqltable.Conn
	batch []*model.Transaction
	write func(own model.View) error

	failed bool    // the error is that of write
	own    *ownSQL // nil if the batch has no SQL of the application
}

func (b *batchRun) run(ctx context.Context) error {
	partition := b.batch[0].Committed.Partition
	state := b.State(b.conn)
	mark, err := state.Mark(ctx, partition)
	if err != nil {
		return err
	}
	next, current := advanced(mark, b.extent())
	if mark.Stamp == "" || !current {
		return b.writeTables()
	}
	program, err := b.batches.Program(ctx, b.filler.Store, b.conn, func() (string, error) { return mark.Stamp, nil })
	if err != nil {
		return err
	}
	if slices.ContainsFunc(b.batch, func(t *model.Transaction) bool { return t.Kind != nil && t.Kind.Apply != nil }) {
		b.own = &ownSQL{dialect: b.Dialect, reads: program.Reads}
	}
	changes, err := b.changes(program)
	if err != nil {
		return err
	}
	if err := b.keep(ctx, program, changes); err != nil {
		return err
	}
	if b.own != nil && b.own.written != "" {
		b.Logger.Once("own SQL", b.own.written, "own SQL writes a table that Waltz keeps, so the reports must be filled again each time: change the table with Apply",
			"table", b.own.written)
		return nil
	}
	return state.Advance(ctx, partition, next)
}

func (b *batchRun) writeTables() error {
	own := b.tx
	if b.own != nil {
		own.SQL = model.Noting(own.SQL, b.own.note)
	}
	err := b.write(own)
	b.failed = err != nil
	return err
}

// keep writes the tables and the reports.
func (b *batchRun) keep(ctx context.Context, program *upkeep.Program, changes *upkeep.Changes) (err error) {
	if len(changes.Tables()) == 0 {
		return b.writeTables()
	}
	store := b.filler.Store
	restore := func() error { return nil }
	if b.own != nil {
		restore, err = store.KeepSettings(ctx, b.conn)
		if err != nil {
			return err
		}
	}

	// Some batches change the deploy metadata before their turn on the reports, and others after it.
	// They would deadlock, so every turn begins with the metadata.
	concurrent := b.Partitions > 1
	if concurrent {
		if err := b.State(b.conn).HoldMetadata(ctx, b.Service); err != nil {
			return err
		}
	}

	batch := &upkeep.Batch{Store: store, Program: program, Conn: b.conn, Keys: changes, Concurrent: concurrent}
	err = b.batches.Apply(ctx, batch, func() error {
		if err := restore(); err != nil {
			return err
		}
		if err := b.writeTables(); err != nil {
			return err
		}
		// This also waits for the queued statements, so that no report is blamed for their errors.
		err := store.PrepareReads(ctx, b.conn)
		b.failed = err != nil
		return err
	})
	if err != nil {
		return err
	}
	return restore()
}

// changedRows has the rows that a batch changes in one table, by key.
type changedRows struct {
	table *model.Table
	rows  map[string]*upkeep.Row
}

func (c *changedRows) add(w *model.Write) {
	c.table = w.Of.Table
	row := c.rows[w.Key]
	if row == nil {
		row = &upkeep.Row{Cells: c.table.Rows.Cells(nil, w.Key, rowtype.Missing), New: w.Needs == model.NeedsMissing}
		c.rows[w.Key] = row
	}
	result, known := w.Result()
	row.Deleted = known && result == rowtype.Missing
}

func (c *changedRows) has(cells []schema.Value) bool {
	if len(c.rows) == 0 {
		return false
	}
	key, _ := c.table.Rows.OfCells(cells)
	return c.rows[key] != nil
}

// changes returns the rows that the batch changes in the tables of a stored plan. That may also read
// tables of another program.
func (b *batchRun) changes(program *upkeep.Program) (*upkeep.Changes, error) {
	changed := map[string]*changedRows{}
	for table := range program.Reads {
		changed[table] = &changedRows{rows: map[string]*upkeep.Row{}}
	}
	for _, t := range b.batch {
		for i := range t.Writes {
			if c := changed[t.Writes[i].Of.Table.Name]; c != nil {
				c.add(&t.Writes[i])
			}
		}
	}
	changes := &upkeep.Changes{Dialect: b.Dialect}
	for table, c := range changed {
		rows := upkeep.Rows{Has: c.has}
		for _, text := range program.KeyTypes[table] {
			typ, err := schema.Parse(text)
			if err != nil {
				return nil, fmt.Errorf("%w: %w", upkeep.ErrPlan, err)
			}
			rows.Key = append(rows.Key, typ)
		}
		for _, key := range slices.Sorted(maps.Keys(c.rows)) {
			rows.Changed = append(rows.Changed, *c.rows[key])
		}
		changes.Add(table, rows)
	}
	return changes, nil
}

// extent is what the marks need to know of a batch.
type extent struct {
	first, last waltz.ID
	length      int64
	counted     int64 // the transactions that the applier counts as applied
}

func (b *batchRun) extent() extent {
	e := extent{first: b.batch[0].Committed.ID, last: b.batch[len(b.batch)-1].Committed.ID, length: int64(len(b.batch))}
	for _, t := range b.batch {
		if b.Program.ByHeader[t.Committed.Header] != nil {
			e.counted++
		}
	}
	return e
}

// advanced returns the progress of the reports after a batch. The mark of the tables has been moved
// already. The result is false if the reports are outdated.
func advanced(m viewstate.ReportsMark, e extent) (next viewstate.Progress, current bool) {
	gap := m.Tables.Applied - m.Reports.Applied
	atEnd := e.last == m.Tables.HighWaterMark
	before := m.Tables
	switch {
	case m.Reports.Epoch == m.Tables.Epoch && gap == e.counted:
		return m.Tables, true
	case m.Reports.Epoch == m.Tables.Epoch:
		// Held transactions divide an SQL transaction into several batches. The last one closes the gap.
		next = m.Reports
		next.Applied += e.counted
		return next, gap > e.counted && !atEnd
	case gap == 0 && e.counted > 0: // dead letters are retried
		before.Epoch--
		before.Open += e.length
	case atEnd && int64(e.last-e.first) == e.length-1:
		before.HighWaterMark = e.first - 1
		before.Applied -= e.counted
	default:
		return next, false
	}
	return m.Tables, m.Reports.SameRows(before)
}
