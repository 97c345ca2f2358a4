package tables

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/sinks/internal/rules"
)

// Most changes concern one row, so a batch can fold them in any order of rows. Two do not: a
// truncate, and a change that takes values from another row. They divide a batch into pieces.

// truncatePage is the number of rows that a truncate deletes at a time.
const truncatePage = 5000

// applyInOrder writes the pieces one after the other.
func (b *Batch) applyInOrder(ctx context.Context, changes []rules.Change) error {
	from, cloned := 0, false
	for i := range changes {
		c := &changes[i]
		if c.Op() != rules.Truncate && c.From == nil {
			continue
		}
		if c.Err != nil {
			return c.Err
		}
		if err := b.flush(ctx, changes[from:i]); err != nil {
			return err
		}
		if c.Op() == rules.Truncate {
			if err := b.truncate(ctx, c); err != nil {
				return err
			}
			from = i + 1
			continue
		}
		old, err := b.row(ctx, c.View, c.From)
		if err != nil {
			return err
		}
		if !cloned { // the caller may apply its changes again
			changes, cloned = slices.Clone(changes), true
		}
		changes[i] = c.Completed(old)
		from = i
	}
	return b.flush(ctx, changes[from:])
}

func (b *Batch) flush(ctx context.Context, changes []rules.Change) error {
	if len(changes) == 0 {
		return nil
	}
	if b.dryRun == nil {
		return b.applyPiece(ctx, changes)
	}
	if err := b.dryRun.readTables(ctx, b.Layout, b.w, changes, false); err != nil {
		return err
	}
	if err := b.applyPiece(ctx, changes); err != nil {
		return err
	}
	return b.dryRun.readTables(ctx, b.Layout, b.w, changes, true)
}

// watched reports whether views or a dry run must see each row that a truncate deletes.
func (b *Batch) watched(v *rules.View) bool {
	if b.views == nil {
		return b.dryRun != nil
	}
	_, read := b.views.Reads[b.Table(v)]
	return read || b.External || b.dryRun != nil
}

// row returns the row with a key, or nil.
func (b *Batch) row(ctx context.Context, v *rules.View, key []rules.Value) (row []rules.Value, err error) {
	err = loaderOf(ctx, b.w)(v, []Row{{Cells: key}}, func(cells []rules.Value, _ bool) error {
		row = slices.Clone(cells)
		return nil
	})
	return row, err
}

var errTruncateOrder = errors.New("a truncate has no order with the changes in other partitions: use a log with one partition, or let the source send a delete for each row")

// truncate deletes all rows of a table, in bounded memory.
func (b *Batch) truncate(ctx context.Context, c *rules.Change) error {
	v := c.View
	if b.Spread(v) != rules.Shared {
		return failure(c, rules.CodeData, "", errTruncateOrder)
	}
	if !b.watched(v) {
		if err := b.w.Exec(ctx, "DELETE FROM "+b.Dialect.Quote(b.Table(v))); err != nil {
			return b.blame(v, []rules.Change{*c}, err)
		}
		return nil
	}
	keys := b.described(v)
	keys.Columns = keys.Columns[:v.Keys]
	page := sqltable.Page{Limit: truncatePage}
	for {
		var deletes []rules.Change
		err := keys.LoadPage(ctx, b.w, page, func(key []rules.Value) error {
			deletes = append(deletes, c.Deletion(key))
			return nil
		})
		if err != nil {
			return fmt.Errorf("read the keys of table %s for a truncate: %w", v.Table, err)
		}
		if err := b.flush(ctx, deletes); err != nil || len(deletes) < page.Limit {
			return err
		}
		page.After = deletes[len(deletes)-1].Cells[:v.Keys]
	}
}
