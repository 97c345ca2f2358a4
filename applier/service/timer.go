package service

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/waltz-log/waltz/applier/internal/rowtype"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/reacting/reactor"
	records "github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/internal/sql/schema"
)

// At declares timers in a column: a decision is made for each row of a table when the time in that
// column has come. Change the value to move the timer. Clear it, or delete the row, to cancel it.
// The column is a time.Time or a *time.Time, and zero or nil is no timer. Open gives the column an index.
//
// decide gets the row under its lock, and only while the row still has the due time. So a timer either
// fires or is canceled, never both. The decision's transaction must clear the column, move it to a later time
// or delete the row. Otherwise nothing is committed and the task is dead-lettered, also after
// [Unchanged] or [Decline]. [Decision.Now] is when the timer was found to be due.
//
// Unlike a new [Then], a new At also fires for the past: for all rows that are overdue. Then says
// what name is, and what happens after an error.
func At[K comparable, R any](name string, t *Table[K, R], column string, decide func(d *Decision, key K, row R) error) Event {
	return Event{reaction: &reaction{name: name, bind: func(r *reaction, p *model.Program) error {
		timers, err := p.AddTimerColumn(&t.table, column)
		if err != nil {
			return err
		}
		r.source = records.TimerSource + timers.String()
		r.timers = &timerColumn{TimerColumn: timers, use: t.useText}
		r.decide = func(d *Decision, j *job) error {
			j.fired = false
			row, packed, err := t.findText(d, j.due.Row)
			if err != nil {
				return err
			}
			return r.timers.fire(d, j, packed, func() error { return decide(d, row.Key, row.Row) })
		}
		return nil
	}}}
}

// useText is like use, for the text of a key.
func (t *Table[K, R]) useText(text string) (model.Use, error) {
	var key K
	if err := t.table.Rows.UnpackKey(text, reflect.ValueOf(&key).Elem()); err != nil {
		return model.Use{}, fmt.Errorf("read %s %.100q: %w", t.table.Name, text, err)
	}
	return t.use(key)
}

// findText reads a row by the text of its key. It also returns the row as it is packed.
func (t *Table[K, R]) findText(d *Decision, text string) (e Entry[K, R], packed rowtype.Row, _ error) {
	u, err := t.useText(text)
	if err == nil {
		packed, err = d.readRow(&u)
	}
	if err == nil && packed != rowtype.Missing {
		err = t.unpackEntry(text, packed, &e)
	}
	if err != nil {
		return e, rowtype.Missing, d.fail(err)
	}
	return e, packed, nil
}

// timerColumn is the column of an [At].
type timerColumn struct {
	*model.TimerColumn
	use func(key string) (model.Use, error)
}

// repeatsMax is after how many tasks for the same timer a false alarm is dead-lettered.
const repeatsMax = 8

// fire calls the application's function if a row still has the timer of a job.
func (c *timerColumn) fire(d *Decision, j *job, row rowtype.Row, decide func() error) error {
	if !c.Of(j.due.Row, row).Equal(j.due.At) {
		if j.due.Repeat >= repeatsMax && !j.requested {
			return Invalid(errors.New("the timer keeps being found, although the row does not have it: " +
				"run the program's verify before a retry, because the table may have been changed or restored; " +
				"versions of the service that compute different rows need Options.Fence"))
		}
		return Unchanged()
	}
	j.fired = true
	if err := decide(); err != nil {
		return err
	}
	id := model.RowID{Of: &c.Table.Subject, Key: j.due.Row}
	if d.put != nil {
		if i := slices.IndexFunc(d.put.Rows, func(r model.ChangedRow) bool { return r.ID() == id }); i >= 0 {
			row = d.put.Rows[i].After
		}
	}
	if next := c.Of(id.Key, row); !next.IsZero() && !next.After(j.due.At) {
		return Invalid(c.stillSet("the function has left the timer due"))
	}
	return nil
}

func (c *timerColumn) stillSet(what string) error {
	return fmt.Errorf("%s: put a transaction that clears %s, moves it to a later time or deletes the row", what, c)
}

// forReactor returns how the reactor finds the timers.
func (c *timerColumn) forReactor(e *environment) *reactor.Timers {
	read := func(ctx context.Context, x *records.Index, after reactor.Timer, limit int) (all []reactor.Timer, _ error) {
		err := c.Sorted(x.Dialect).LoadAfter(ctx, x.Conn, c.Cells(after.At, after.Row), limit, func(cells []schema.Value) error {
			at, key := c.OfCells(cells)
			all = append(all, reactor.Timer{At: at, Row: key})
			return model.Recovered(func() error {
				u, err := c.use(key)
				if err == nil {
					all[len(all)-1].Partition = e.partitioner.Of(&u)
				}
				return err
			})
		})
		return all, err
	}
	return &reactor.Timers{Writers: e.program.Writers(c.Table), Read: read}
}
