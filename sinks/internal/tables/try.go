package tables

import (
	"context"
	"slices"

	"github.com/waltz-log/waltz/sinks/internal/rules"
)

// Difference is a row that changes. A row that does not exist is nil.
type Difference struct {
	View          *rules.View
	Before, After []rules.Value
}

// try applies changes and returns the rows that they change. The caller rolls them back.
func (l Layout) try(ctx context.Context, w writer, changes []rules.Change) ([]Difference, error) {
	before, err := l.touched(ctx, w, changes)
	if err != nil {
		return nil, err
	}
	if err := l.apply(ctx, w, changes); err != nil {
		return nil, err
	}
	after, err := l.touched(ctx, w, changes)
	if err != nil {
		return nil, err
	}
	for i := range before {
		before[i].After = after[i].Before
	}
	return slices.DeleteFunc(before, func(d Difference) bool { return slices.Equal(d.Before, d.After) }), nil
}

// touched returns the rows that some changes are for, as they are now.
func (l Layout) touched(ctx context.Context, w writer, changes []rules.Change) ([]Difference, error) {
	var all []Difference
	entries := make([]*entry, len(changes))
	for _, v := range l.Sink.Views {
		f := &folder{Layout: l, view: v}
		f.collect(changes, entries)
		for _, e := range f.sorted {
			e.read = true
		}
		if err := f.load(loaderOf(ctx, w)); err != nil {
			return nil, err
		}
		for _, e := range f.sorted {
			d := Difference{View: v}
			if e.exists() {
				d.Before = e.Cells
			}
			all = append(all, d)
		}
	}
	return all, nil
}
