package fill

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/internal/matview/ivm"
	"github.com/waltz-log/waltz/internal/sql/sqlcatalog"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
)

// DroppedIndexes returns the indexes of the plan that the database lacks.
func (f *Filler) DroppedIndexes(ctx context.Context) ([]*ivm.Index, error) {
	if f.Plan == nil {
		return nil, nil
	}
	all := slices.Clone(f.Plan.Indexes)
	for _, s := range f.Plan.Steps {
		if s.Index != nil {
			all = append(all, s.Index)
		}
	}

	found, err := f.Objects(ctx)
	if err != nil {
		return nil, err
	}
	invalid, err := sqlcatalog.On(sqltable.Standard(f.DB), f.Dialect).InvalidIndexes(ctx)
	usable := func(index *ivm.Index) bool { return found[index.Name] != "" && !slices.Contains(invalid, index.Name) }
	return slices.DeleteFunc(all, usable), err
}

// RestoreIndexes creates indexes again, as many as it can. The writers of their tables continue meanwhile, except
// on SQLite.
func (f *Filler) RestoreIndexes(ctx context.Context, dropped []*ivm.Index) error {
	var failures []error
	for _, index := range dropped {
		f.Log.Warn("an index that Waltz needs is missing, and is created again", "table", index.Table, "index", index.Name)
		stop := f.report("creating a missing index", "table", index.Table, "index", index.Name)
		err := f.createIndex(ctx, index, true)
		stop()
		if err != nil {
			failures = append(failures, fmt.Errorf("create the index %s of the table %s: %w", index.Name, index.Table, err))
		}
	}
	return errors.Join(failures...)
}
