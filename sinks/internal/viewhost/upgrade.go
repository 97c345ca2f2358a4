package viewhost

import (
	"context"
	"errors"
	"slices"

	"github.com/waltz-log/waltz/internal/matview/ivm"
	"github.com/waltz-log/waltz/internal/sql/plain"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/sqlviews"
	"github.com/waltz-log/waltz/sinks/internal/registry"
)

// errStepsMissing means that the user has yet to create what the materialized views need.
var errStepsMissing = errors.New("SINK040 the materialized views lack")

// unlessUpgrade turns an error into a warning if only an upgrade needs the change that has failed.
// A later compiler gives unchanged views new steps, and that must not stop a sink that has worked.
func (h Host) unlessUpgrade(ctx context.Context, err error) error {
	var remedy string
	switch {
	case err == nil:
		return err
	case errors.Is(err, errStepsMissing):
		remedy = "run the migration, start the sink, and run waltz sink promote"
	case errors.Is(err, sqlviews.ErrNeeded):
		remedy = "change or drop the view that depends on them, and start the sink again"
	case registry.Refused(err):
		remedy = "run waltz sink rebuild as the owner of the tables and views"
	default:
		return err
	}
	if upgraded, failed := h.Upgraded(ctx); failed != nil || !upgraded {
		return err
	}
	h.registry.Log.Warn("the materialized views stay as an earlier release has compiled them, without later corrections or edits of their SQL",
		"sink", h.Sink.Name, "remedy", remedy, "error", err)
	return nil
}

// Upgraded reports whether the stored plan comes from an earlier compiler, and seems to come from the
// same file. The database does not have the SQL of materialized views, so only their columns are compared.
func (h Host) Upgraded(ctx context.Context) (bool, error) {
	v, err := h.registry.Find(ctx, h.Sink.Name, h.Sink.Version)
	if err != nil {
		return false, err
	}
	h.Partitions = len(v.Start)
	plan := h.ViewPlan()
	stored, err := h.StoredPlan(ctx, sqltable.Standard(h.registry.DB))
	if stored == nil || stored.Compiler >= ivm.Compiler || plan == nil || plan.Isolates() || plan.Clock() != "" {
		return false, err
	}
	for _, view := range plan.Views {
		if kept := stored.View(view.Name); kept == nil || !slices.Equal(kept.Columns, view.Columns) {
			return false, nil
		}
	}
	same := func(a, b plain.View) bool {
		return a == b || a.Name == b.Name && (plan.View(a.Name) != nil || slices.Contains(v.Tables, a.Name))
	}
	return h.External || slices.EqualFunc(v.Views(), plain.Created(h.Show()), same), nil // a start changes no external view
}
