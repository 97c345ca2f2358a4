package tables

import (
	"context"
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/sinks/internal/rules"
)

// withoutSuperseded finds out which rows move to a key that still has a row. It leaves out the deletes of those older rows.
func (b *Batch) withoutSuperseded(ctx context.Context, changes []rules.Change) ([]rules.Change, error) {
	if !slices.ContainsFunc(changes, func(c rules.Change) bool { return c.Arrival != nil }) {
		return changes, nil
	}
	type row struct {
		view *rules.View
		key  string
	}
	rowOf := func(v *rules.View, cells []rules.Value) row {
		return row{v, string(appendKey(b.Dialect, nil, v, cells))}
	}
	arrivals := map[*rules.View][]Row{}
	for i := range changes {
		if c := &changes[i]; c.Arrives() {
			arrivals[c.View] = append(arrivals[c.View], Row{Cells: c.Cells})
		}
	}
	exists := map[row]bool{}
	for v, keys := range arrivals {
		err := loaderOf(ctx, b.w)(v, keys, func(cells []rules.Value, _ bool) error {
			exists[rowOf(v, cells)] = true
			return nil
		})
		if err != nil {
			return nil, fmt.Errorf("read the rows of table %s to whose keys others move: %w", v.Table, err)
		}
	}
	kept := make([]rules.Change, 0, len(changes))
	for i := range changes {
		c := &changes[i]
		if c.Superseded() {
			continue
		}
		r := rowOf(c.View, c.Cells)
		if c.Arrives() {
			c.Arrival.Shared.Store(exists[r])
		}
		if c.Op() != rules.Update {
			exists[r] = c.Op() != rules.Delete
		}
		kept = append(kept, *c)
	}
	return kept, nil
}
