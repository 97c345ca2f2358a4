// Package viewhost hosts the materialized views of a sink: it fills, publishes and repairs them, and advances
// their clock. Each refresh and promotion goes through a [Host], because it may need a fill.
//
// The materialized views of a version change in four steps. After a crash, the next start continues.
//
//  1. A fill creates the new steps, fills them, and stores a plan that keeps both the old and the new.
//  2. The SQL views are published. Readers have seen the old steps until here.
//  3. Pruning stores a plan with only the new steps.
//  4. A sweep drops the other steps.
package viewhost

import (
	"context"
	"database/sql"
	"errors"
	"slices"
	"time"

	"github.com/waltz-log/waltz/internal/matview/fill"
	"github.com/waltz-log/waltz/internal/matview/ivm"
	"github.com/waltz-log/waltz/internal/sql/plain"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/sqlviews"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/sinks/internal/registry"
	"github.com/waltz-log/waltz/sinks/internal/tables"
)

// Host hosts the views of one version.
type Host struct {
	tables.Layout
	// Within is the transaction of a promotion, or nil. See [sqlviews.Change].
	Within sqlviews.Transaction

	registry *registry.Registry
	before   *owner // during a promotion, the version of which steps are kept, or nil
}

// New returns the host of the file's version. It does not connect.
func New(r *registry.Registry, l tables.Layout) Host { return Host{Layout: l, registry: r} }

// Installer returns the installer of the version. It also checks what the materialized views need.
func (h Host) Installer(guards ...sqlviews.Guard) registry.Installer {
	checkSteps := func(ctx context.Context, l tables.Layout) error {
		installed := New(h.registry, l)
		return installed.unlessUpgrade(ctx, installed.checkSteps(ctx))
	}
	return registry.Installer{Layout: h.Layout, Registry: h.registry, Guards: guards, CheckSteps: checkSteps}
}

// Keeps reports whether the materialized views that the database keeps are those of the file.
func (h Host) Keeps(ctx context.Context) (bool, error) {
	stored, err := h.StoredPlan(ctx, sqltable.Standard(h.registry.DB))
	return h.filler(registry.Version{}).Keeps(stored), err
}

// Repair fills the broken views again, if the database keeps the materialized views of the file. It
// publishes nothing, because another instance may have a later file.
func (h Host) Repair(ctx context.Context) error {
	return change{Host: h, options: Options{Repair: true}}.withFills(ctx, func(c change) error {
		if c.External {
			return c.repairOrClaim(ctx)
		}
		return h.registry.Locked(ctx, c.repairOrClaim)
	})
}

// Evaluates reports whether the SELECT of a derived view runs on the tables without a data error.
func (h Host) Evaluates(ctx context.Context, view string) (bool, error) {
	schema, err := h.registry.Catalog().Schema(ctx)
	if err != nil {
		return false, err
	}
	return h.filler(registry.Version{}).Evaluates(ctx, h.Plain().Bind(schema, "SELECT * FROM "+h.Dialect.Quote(view), false))
}

// Vacate removes what the fill of a dead process has left.
func (h Host) Vacate(ctx context.Context, v registry.Version) error {
	err := h.filler(v).Vacate(ctx)
	if errors.Is(err, fill.ErrBusy) {
		return nil
	}
	return err
}

// Tick is [fill.Filler.Tick] for the materialized views of the file.
func (h Host) Tick(ctx context.Context, to time.Time) (next time.Duration, err error) {
	stored, err := h.StoredPlan(ctx, sqltable.Standard(h.registry.DB))
	if err != nil {
		return 0, err
	}
	due, next, err := h.filler(registry.Version{}).Due(ctx, sqltable.Standard(h.registry.DB), stored, to)
	if err != nil || due.IsZero() {
		return next, err
	}
	v, err := h.registry.Find(ctx, h.Sink.Name, h.Sink.Version)
	if err != nil {
		return 0, err
	}
	lock := func(ctx context.Context, tx *sql.Tx) (*ivm.Plan, error) {
		stored, err := owner{h, v}.lock(ctx, tx, viewstate.Store.LockFirstMark)
		if err != nil {
			return nil, err
		}
		if superseded, err := h.superseded(ctx, sqltable.Standard(tx)); superseded || err != nil {
			return nil, err
		}
		return stored, nil
	}
	return h.filler(v).Tick(ctx, fill.Ticker{Keeper: h.Keeper, Lock: lock, Concurrent: len(v.Start) > 1}, to)
}

// filler returns what makes the database keep the materialized views of the file for a version.
func (h Host) filler(v registry.Version) *fill.Filler {
	return &fill.Filler{
		Store: h.Store(), DB: h.registry.DB, Host: owner{h, v}, Log: h.registry.Log.With("sink", v.Sink),
		Plan: h.ViewPlan(), Tables: h.Catalog().Tables, Private: h.privateTables(),
	}
}

// errStepsMissing means that the user has yet to create what the materialized views need.
var errStepsMissing = errors.New("SINK040 the materialized views lack")

// unlessUpgrade turns an error into a warning if only an upgrade needs the change that has failed.
// A later compiler gives unchanged views new steps, and that must not stop a sink that has worked.
func (h Host) unlessUpgrade(ctx context.Context, err error) error {
	var remedy string
	switch {
	case err == nil:
		return nil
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
	if stored == nil || plan == nil || stored.Compiler >= plan.Compiler || plan.Isolates() != stored.Isolates() || plan.Clock() != stored.Clock() {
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
	return h.External || slices.EqualFunc(v.Views(), h.SQLViews(), same), nil // a start changes no external view
}
