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

// pieces writes the changes of a batch in their order.
type pieces struct {
	Layout
	w writer
	// write gets changes that concern one row each.
	write func(changes []rules.Change) error
	// watched reports whether write must see each row that a truncate deletes.
	watched func(v *rules.View) bool
}

func (p pieces) run(ctx context.Context, changes []rules.Change) error {
	from, cloned := 0, false
	for i := range changes {
		c := &changes[i]
		if c.Op() != rules.Truncate && c.From == nil {
			continue
		}
		if c.Err != nil {
			return c.Err
		}
		if err := p.flush(changes[from:i]); err != nil {
			return err
		}
		if c.Op() == rules.Truncate {
			if err := p.truncate(ctx, c); err != nil {
				return err
			}
			from = i + 1
			continue
		}
		old, err := p.row(ctx, c.View, c.From)
		if err != nil {
			return err
		}
		if !cloned { // the caller may apply its changes again
			changes, cloned = slices.Clone(changes), true
		}
		changes[i] = c.Completed(old)
		from = i
	}
	return p.flush(changes[from:])
}

func (p pieces) flush(changes []rules.Change) error {
	if len(changes) == 0 {
		return nil
	}
	return p.write(changes)
}

// row returns the row with a key, or nil.
func (p pieces) row(ctx context.Context, v *rules.View, key []rules.Value) (row []rules.Value, err error) {
	err = loaderOf(ctx, p.w)(v, []Row{{Cells: key}}, func(cells []rules.Value, _ bool) error {
		row = slices.Clone(cells)
		return nil
	})
	return row, err
}

var errTruncateOrder = errors.New("a truncate has no order with the changes in other partitions: use a log with one partition, or let the source send a delete for each row")

// truncate deletes all rows of a table, in bounded memory.
func (p pieces) truncate(ctx context.Context, c *rules.Change) error {
	v := c.View
	if p.Spread(v) != rules.Shared {
		return failure(c, rules.CodeData, "", errTruncateOrder)
	}
	if !p.watched(v) {
		if _, err := p.w.exec(ctx, "DELETE FROM "+p.Dialect.Quote(p.Table(v)), nil); err != nil {
			return p.blame(v, []rules.Change{*c}, err)
		}
		return nil
	}
	keys := p.described(v)
	keys.Columns = keys.Columns[:v.Keys]
	page := sqltable.Page{Limit: truncatePage}
	for {
		var deletes []rules.Change
		err := keys.LoadPage(ctx, conn{p.w}, page, func(key []rules.Value) error {
			deletes = append(deletes, c.Deletion(key))
			return nil
		})
		if err != nil {
			return fmt.Errorf("read the keys of table %s for a truncate: %w", v.Table, err)
		}
		if err := p.flush(deletes); err != nil || len(deletes) < page.Limit {
			return err
		}
		page.After = deletes[len(deletes)-1].Cells[:v.Keys]
	}
}
