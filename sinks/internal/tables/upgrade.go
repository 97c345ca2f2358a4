package tables

import (
	"context"
	"errors"
	"slices"

	"github.com/waltz-log/waltz/internal/matview/ivm"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/sqlviews"
)

// errStepsMissing means that the user has yet to create what the materialized views need.
var errStepsMissing = errors.New("SINK040 the materialized views lack")

// unlessUpgrade turns an error into a warning if only an upgrade needs the change that has failed.
// A later compiler gives unchanged views new steps, and that must not stop a sink that has worked.
func (r *Registry) unlessUpgrade(ctx context.Context, l Layout, err error) error {
	var remedy string
	switch {
	case err == nil || l.Refill:
		return err
	case errors.Is(err, errStepsMissing):
		remedy = "run the migration, start the sink, and run waltz sink promote"
	case errors.Is(err, sqlviews.ErrNeeded):
		remedy = "change or drop the view that depends on them, and start the sink again"
	case refused(err):
		remedy = "run waltz sink rebuild as the owner of the tables and views"
	default:
		return err
	}
	if upgraded, failed := r.Upgraded(ctx, l); failed != nil || !upgraded {
		return err
	}
	r.log.Warn("the materialized views stay as an earlier release has compiled them, without later corrections or edits of their SQL",
		"sink", l.Sink.Name, "remedy", remedy, "error", err)
	return nil
}

// Upgraded reports whether the stored plan comes from an earlier compiler, and seems to come from the
// same file. The database does not have the SQL of materialized views, so only their columns are compared.
func (r *Registry) Upgraded(ctx context.Context, l Layout) (bool, error) {
	v, err := r.Find(ctx, l.Sink.Name, l.Sink.Version)
	if err != nil {
		return false, err
	}
	l.Partitions = len(v.Start)
	plan := l.plan()
	stored, err := l.stored(ctx, sqltable.Standard(r.DB))
	if stored == nil || stored.Compiler >= ivm.Compiler || plan == nil || plan.Isolates() || plan.Clock() != "" {
		return false, err
	}
	for _, view := range plan.Views {
		if kept := stored.View(view.Name); kept == nil || !slices.Equal(kept.Columns, view.Columns) {
			return false, nil
		}
	}
	same := func(a, b sqlView) bool {
		return a == b || a.Name == b.Name && (plan.View(a.Name) != nil || slices.Contains(v.Tables, a.Name))
	}
	return l.External || slices.EqualFunc(viewsOf(v.show), viewsOf(l.Show()), same), nil // a start changes no external view
}
