package deploy

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/findings"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/nullcheck"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/registry"
	"github.com/waltz-log/waltz/internal/base/membudget"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/waltz"
)

// addedColumns are the columns that were added in place, and that the tables may have been written
// without. A start sets the fields.
type addedColumns struct {
	all     []nullcheck.Column
	used    []atomic.Bool          // for each column: the metadata is known to have it
	replays []*nullcheck.Partition // of the partitions that have rows, the first ones of the set

	missedBefore bool // an earlier instance of the build has found that the tables lack a value

	postponed atomic.Pointer[deployment] // the start that has left the check to the background, until that has passed
	missed    atomic.Bool                // the running instance has found that the tables lack a value
}

func (a *addedColumns) close() {
	for _, replay := range a.replays {
		replay.Close()
	}
}

func recorded(c nullcheck.Column) registry.Column {
	return registry.Column{Table: c.Table.Name, Name: c.Name()}
}

// replayBytesMax limits the memory for the rows of all replays.
const replayBytesMax = 128 << 20

// checkColumns returns an error if an added column lacks a value that this program would have written.
func (d *deployment) checkColumns(ctx context.Context, r *registry.Record) error {
	d.added.close() // a start may be repeated
	d.added = addedColumns{}
	d.declared.Added = nil
	own := d.Set.In(d.Partitions)
	partitions := own[:1]
	for _, t := range d.Program.Tables {
		for _, name := range slices.Concat(r.Unused(d.declared, t.Name), r.Unchecked(t.Name)) {
			c := nullcheck.Column{Table: t, Index: t.Rows.Column(name)}
			d.added.all = append(d.added.all, c)
			d.declared.Added = append(d.declared.Added, recorded(c))
			if slices.Contains(r.Unchecked(t.Name), name) {
				d.unchecked = append(d.unchecked, recorded(c))
			}
			if t.Subject.Placement != model.Together || d.Program.Followed[t] {
				partitions = own
			}
		}
	}
	if len(d.added.all) == 0 {
		return nil
	}
	d.added.used = make([]atomic.Bool, len(d.added.all))
	d.added.missedBefore = r.MissedBy == d.build()
	o := nullcheck.Options{
		Program: d.Program, Signature: d.Signature, Columns: d.added.all, Log: d.Log, Slowly: d.ColumnsPending,
		Understand: d.Understand, Observe: d.Observe, BytesMax: membudget.Fit(replayBytesMax) / len(partitions), Logger: d.Logger,
	}
	if d.preview != nil {
		o.Saw = d.preview.Saw
	}
	for _, p := range partitions {
		d.added.replays = append(d.added.replays, nullcheck.New(o, p))
	}
	if len(d.unchecked) > 0 && d.preview == nil {
		// This waits for the batches that were admitted before the first value. So all that were
		// applied without these columns are below the marks.
		if err := d.locked(ctx, func(sqltable.Conn) error { return nil }); err != nil {
			return err
		}
	}

	if d.mayPostpone(r) {
		d.added.postponed.Store(d)
		return nil
	}
	return d.replay(ctx, (*nullcheck.Partition).Start)
}

// replay takes all replays up to the marks of the tables.
func (d *deployment) replay(ctx context.Context, step func(*nullcheck.Partition, context.Context, nullcheck.Tables, waltz.ID) error) error {
	tables := applied{metadata: d.Metadata, conn: sqltable.Standard(d.DB), start: d}
	own := d.Set.In(d.Partitions)
	for i, replay := range d.added.replays {
		p := own[i]
		mark, err := d.markOf(ctx, p)
		if err != nil {
			return err
		}
		end, err := d.Log.HighWaterMark(ctx, p) // the log may have lost its end; Run reports that
		if err == nil {
			err = step(replay, ctx, tables, min(mark, end))
		}
		if missed, is := errors.AsType[*nullcheck.Missed](err); is {
			return findings.About(findings.Kind, missed.Kind.Name, d.remedy(missed))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (m *Metadata) remedy(missed *nullcheck.Missed) error {
	switch rebuild := registry.Rebuild(m.declared.Next() - 1); {
	case missed.Kind.FromNowOn && m.declared.OtherDatabase == "":
		return fmt.Errorf("%w: start this instance again, which stops those without the column", missed)
	case missed.Failure != nil:
		return fmt.Errorf("%w: the column is null in old rows, and old transactions must change the same rows as before", missed)
	default:
		reason := fmt.Errorf("%w: %s; or set the column only from a new field or kind; %s", missed, rebuild, m.declared.Alternative())
		return findings.WithEdit(reason, findings.Edit{Version: m.declared.Next()})
	}
}

// finish ends a start.
func (d *deployment) finish(ctx context.Context) error {
	if err := d.finishColumns(ctx); err != nil {
		return err
	}
	return d.closeGaps(ctx)
}

func (d *deployment) finishColumns(ctx context.Context) error {
	if len(d.added.all) == 0 || d.ColumnsPending() {
		return nil
	}
	if err := d.settleColumns(ctx); err != nil || !d.added.missedBefore {
		return err
	}

	// The check has passed, so the build's next start may leave it to the background again.
	return d.edit(ctx, func(r *registry.Record) error {
		r.MissedBy = ""
		return nil
	})
}

// settleColumns checks what was applied since the replay of the past, and records the results.
func (d *deployment) settleColumns(ctx context.Context) error {
	// Old instances write until an excused column is recorded. So the replay continues after that.
	stored := 0
	for {
		if err := d.replay(ctx, (*nullcheck.Partition).Follow); err != nil {
			return err
		}
		results := len(d.excused) + len(d.unchecked)
		if results == stored {
			break
		}
		if err := d.edit(ctx, d.recordColumns); err != nil {
			return err
		}
		stored = results
	}
	if len(d.unchecked) == len(d.added.all) {
		d.added.close() // the metadata covers all their values now
	}
	return nil
}

func (d *deployment) recordColumns(r *registry.Record) error {
	for _, c := range d.unchecked {
		r.Checked(c)
	}
	// Old transactions set these, so programs without them must stop now.
	p := &registry.Passage{Record: r, Program: d.declared}
	for _, c := range d.excused {
		if err := p.Use(c); err != nil {
			return err
		}
	}
	return nil
}

// CheckSnapshot returns a *model.Stop if a snapshot of a partition lacks a value in an added column,
// because an instance without the column has applied a transaction.
func (m *Metadata) CheckSnapshot(ctx context.Context, v model.View, p waltz.Partition, mark waltz.ID) error {
	i := int(p)
	if m.Set != nil {
		i = slices.Index(m.Set, p)
	}
	if m.Deferred() || m.ColumnsPending() || i >= len(m.added.replays) {
		return nil
	}
	err := m.added.replays[i].Follow(ctx, applied{metadata: m, conn: v.Conn()}, mark)
	if missed, is := errors.AsType[*nullcheck.Missed](err); is {
		m.added.missed.Store(true)
		return &model.Stop{Text: m.remedy(missed).Error()}
	}
	return err
}

// applied implements nullcheck.Tables.
type applied struct {
	metadata *Metadata
	conn     sqltable.Conn
	start    *deployment // nil after the start
}

func (a applied) NextLetter(ctx context.Context, p waltz.Partition, from waltz.ID) (waltz.ID, error) {
	m := a.metadata
	return viewstate.On(a.conn, m.Dialect).NextLetter(ctx, viewstate.Service(m.Service), p, from)
}

func (a applied) Covers(ctx context.Context, c nullcheck.Column, p waltz.Partition, id waltz.ID) (bool, error) {
	r, err := a.metadata.load(ctx, a.conn)
	return err == nil && r.CoveredFrom(recorded(c), p) <= id, err
}

func (a applied) Excuses(k *model.Kind, c nullcheck.Column) bool {
	d := a.start
	if !k.FromNowOn || d == nil {
		return false
	}

	// Excusing an unused column stops the old release, and only a start on the service's only database may do that.
	mayStopOthers := !d.ColumnsPending() && d.declared.OtherDatabase == ""
	if !mayStopOthers && !slices.Contains(d.unchecked, recorded(c)) {
		return false
	}
	d.excused = xslices.AppendNew(d.excused, recorded(c))
	return true
}
