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
	"time"

	"github.com/waltz-log/waltz/internal/matview/fill"
	"github.com/waltz-log/waltz/internal/matview/ivm"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/sqlviews"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/sinks/internal/registry"
	"github.com/waltz-log/waltz/sinks/internal/tables"
)

// Host hosts the views of one version.
type Host struct {
	tables.Layout
	registry *registry.Registry
}

// New returns the host of the file's version. It does not connect.
func New(r *registry.Registry, l tables.Layout) Host { return Host{l, r} }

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
		return owner{h, v}.lock(ctx, tx, viewstate.Store.LockFirstMark)
	}
	return h.filler(v).Tick(ctx, fill.Ticker{Keeper: h.Keeper, Lock: lock, Concurrent: len(v.Start) > 1}, to)
}
