package tables

import (
	"context"
	"maps"
	"slices"

	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/sinks/internal/rules"
)

// sampleRows is the number of rows that a sample has from each end of a table.
const sampleRows = 32

// Sample has the lowest and the highest keys of a mirror. A clean-up usually removes
// the former, and an old dump lacks the latter.
type Sample map[string][]rules.Value

// Remove removes the keys that a change may mean. It compares only columns whose values have the same form
// in the log and in every database.
func (s Sample) Remove(c *rules.Change) {
	maps.DeleteFunc(s, func(_ string, key []rules.Value) bool {
		for i := range key {
			if hasOneForm(&c.View.Columns[i].Type) && key[i] != c.Cells[i] {
				return false
			}
		}
		return true
	})
}

func hasOneForm(t *schema.Type) bool {
	if n := t.Native; n != nil {
		return !n.Array && !n.Nondeterministic && (n.Base == "text" || n.Base == "varchar")
	}
	return t.Kind == schema.Int32 || t.Kind == schema.Int64 || t.Kind == schema.UUID || t.Kind == schema.Text
}

// Resample returns a new sample of a mirror, and the part of an old one that is gone. c must be a snapshot.
func (l Layout) Resample(ctx context.Context, c sqltable.Conn, v *rules.View, old Sample) (next, gone Sample, err error) {
	t := l.described(v)
	t.Columns = t.Columns[:v.Keys]
	into := func(s Sample) func([]rules.Value) error {
		return func(key []rules.Value) error {
			s[string(appendKey(l.Dialect, nil, v, key))] = slices.Clone(key)
			return nil
		}
	}
	ends := Sample{}
	for _, descending := range []bool{false, true} {
		if err := t.LoadPage(ctx, c, sqltable.Page{Descending: descending, Limit: sampleRows}, into(ends)); err != nil {
			return nil, nil, err
		}
	}
	if maps.EqualFunc(ends, old, slices.Equal) {
		return old, nil, nil
	}
	// A key is evidence only if a lookup has found it before.
	next = Sample{}
	if err := t.Load(ctx, c, slices.Collect(maps.Values(ends)), into(next)); err != nil {
		return nil, nil, err
	}
	found := Sample{}
	if err := t.Load(ctx, c, slices.Collect(maps.Values(old)), into(found)); err != nil || len(found) == len(old) {
		return next, nil, err
	}
	gone = maps.Clone(old)
	maps.DeleteFunc(gone, func(id string, _ []rules.Value) bool { return found[id] != nil })
	return next, gone, nil
}
