package nullcheck

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/applier/internal/rowtype"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/replay"
	"github.com/waltz-log/waltz/waltz"
)

// Column is a nullable column of a table.
type Column struct {
	Table *model.Table
	Index int // in Table.Rows.Columns
}

// Name returns the name of the column.
func (c Column) Name() string { return c.Table.Rows.Columns[c.Index].Name }

// In reports whether a row of some table has a value in the column.
func (c Column) In(of *model.Subject, row rowtype.Row) bool {
	return of.Table == c.Table && c.Table.Rows.HasValue(row, c.Index)
}

// Tables tells how the tables have applied the transactions that are checked.
type Tables interface {
	// NextLetter returns the first transaction from an ID on that the tables have not applied, because
	// it is a dead letter or waits behind one. It returns waltz.None if there is none.
	NextLetter(ctx context.Context, p waltz.Partition, from waltz.ID) (waltz.ID, error)
	// Covers reports whether a transaction, and all later ones, were applied with a column.
	Covers(ctx context.Context, c Column, p waltz.Partition, id waltz.ID) (bool, error)
	// Excuses reports whether the tables may lack what a kind has written into a column.
	Excuses(k *model.Kind, c Column) bool
}

// Missed is a transaction that was applied without a column, and has another effect with it.
type Missed struct {
	Column    Column
	Kind      *model.Kind
	Partition waltz.Partition
	ID        waltz.ID
	Failure   error // nil if it sets the column
}

func (m *Missed) Error() string {
	text := fmt.Sprintf("the column %s is new to the table %s, and transaction %d of partition %d was applied without it", m.Column.Name(), m.Column.Table.Name, m.ID, m.Partition)
	if m.Failure != nil {
		return fmt.Sprintf("%s, but the function of the kind %q now fails for it (%v)", text, m.Kind.Name, m.Failure)
	}
	return fmt.Sprintf("%s, but the function of the kind %q now sets it", text, m.Kind.Name)
}

// letters asks the tables only once for each letter. The IDs of its questions must not decrease.
type letters struct {
	Tables
	asked bool
	next  waltz.ID
}

func (l *letters) has(ctx context.Context, c *waltz.Committed) (_ bool, err error) {
	if !l.asked || l.next != waltz.None && l.next < c.ID {
		if l.next, err = l.NextLetter(ctx, c.Partition, c.ID); err != nil {
			return false, err
		}
		l.asked = true
	}
	return l.next == c.ID, nil
}

// pass reads a partition once, for one range of rows.
type pass struct {
	*Options
	open    []Column // those that the tables may still have been written without
	rows    *replay.Rows
	updates bool // a write has depended on the value of a row
}

// effect is what one transaction does to the tables of the open columns.
type effect struct {
	rows    []model.ChangedRow
	failed  []*model.Subject // the tables for which its function may have failed
	failure error
}

// apply checks one transaction. After an error, it may be called again with the same one.
func (r *pass) apply(ctx context.Context, tables *letters, c waltz.Committed) error {
	if !r.changedBy(r.Program.ByHeader[c.Header]) {
		return r.Observe(&c)
	}
	t, err := r.Understand(c)
	if _, stops := errors.AsType[*model.Stop](err); stops {
		return nil // this program would not apply it, and other checks report that
	}
	if err != nil || errors.Is(t.Failed, model.ErrDiscarded) {
		return err
	}
	e := r.evaluate(t)
	if err := r.rows.Err(); err != nil {
		return &model.Stop{Text: "check the new columns: " + err.Error()}
	}
	// Asking is only worth it if the answer matters, or is in doubt. The service's own transactions
	// don't fail, and those that are held get applied in their order.
	if slices.ContainsFunc(r.open, e.concerns) || len(e.rows) > 0 && !r.Signature.Own(&c) {
		if letter, err := tables.has(ctx, &c); letter || err != nil {
			return err
		}
	}
	for _, column := range slices.Clone(r.open) {
		if !e.concerns(column) {
			continue
		}
		if err := r.judge(ctx, tables, t, &e, column); err != nil {
			return err
		}
	}
	for _, row := range e.rows {
		r.rows.Set(row.ID(), row.After)
	}
	return nil
}

// changedBy reports whether a kind changes the table of an open column. k may be nil.
func (r *pass) changedBy(k *model.Kind) bool {
	return k != nil && slices.ContainsFunc(r.open, func(c Column) bool { return slices.Contains(k.Subjects, &c.Table.Subject) })
}

// judge decides about a transaction that sets a column, or fails.
func (r *pass) judge(ctx context.Context, tables Tables, t *model.Transaction, e *effect, column Column) error {
	if tables.Excuses(t.Kind, column) {
		e.clear(column)
		return nil
	}
	c := &t.Committed
	covered, err := tables.Covers(ctx, column, c.Partition, c.ID)
	if err != nil {
		return err
	}
	if !covered {
		return &Missed{Column: column, Kind: t.Kind, Partition: c.Partition, ID: c.ID, Failure: e.failure}
	}
	r.open = slices.DeleteFunc(r.open, func(other Column) bool { return other == column })
	return nil
}

// evaluate computes the rows after a transaction, as far as they can be known.
func (r *pass) evaluate(t *model.Transaction) effect {
	if t.Failed != nil {
		return effect{failed: t.Kind.Subjects, failure: t.Failed}
	}
	e := r.rows.Evaluate(t.Writes, func(table *model.Table) bool {
		return slices.ContainsFunc(r.open, func(c Column) bool { return c.Table == table })
	})
	r.updates = r.updates || e.Updates
	if e.Failed != nil && !e.Declined { // no column causes a decline
		return effect{failed: []*model.Subject{e.Failed.Of}, failure: e.Failure}
	}
	return effect{rows: e.Rows}
}

// concerns reports whether the transaction sets a column, or fails for a row of its table.
func (e *effect) concerns(c Column) bool {
	sets := func(r model.ChangedRow) bool { return c.In(r.Of, r.After) }
	return slices.Contains(e.failed, &c.Table.Subject) || slices.ContainsFunc(e.rows, sets)
}

// clear makes the rows like those that a program without a column has written.
func (e *effect) clear(c Column) {
	for i := range e.rows {
		if r := &e.rows[i]; c.In(r.Of, r.After) {
			r.After = c.Table.Rows.Cleared(r.After, c.Index)
		}
	}
}
