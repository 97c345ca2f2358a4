package tables

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/waltz-log/waltz/internal/matview/fill"
	"github.com/waltz-log/waltz/internal/matview/ivm"
	"github.com/waltz-log/waltz/internal/matview/upkeep"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
)

// ViewStates says how the materialized views of a version are doing.
type ViewStates = fill.States

// ViewStates returns the states of the materialized views that the database has for a version. It
// needs no file. keeper remembers the plan of that version.
func (r *Registry) ViewStates(ctx context.Context, v Version, keeper *upkeep.Keeper) (states ViewStates, err error) {
	if !hasPlan(v.stamp) {
		return states, nil
	}
	c := sqltable.Standard(r.DB)
	store := storeOf(r.Dialect, v.Sink, v.Version)
	program, err := keeper.Program(ctx, store, c, readStamp(ctx, c, v.Sink, v.Version))
	if program == nil {
		return states, err
	}
	return fill.StatesOf(ctx, store, c, program.Plan)
}

// ViewStatesOf is like [Registry.ViewStates], for any version.
func (r *Registry) ViewStatesOf(ctx context.Context, sink string, version int) (ViewStates, error) {
	v, err := r.Glance(ctx, sink, version)
	if err != nil {
		return ViewStates{}, err
	}
	return r.ViewStates(ctx, v, new(upkeep.Keeper))
}

// Glance is a cheap [Registry.Find]. The result serves only for
// [Version.SameState] and [Registry.ViewStates].
func (r *Registry) Glance(ctx context.Context, sink string, version int) (Version, error) {
	v := Version{Sink: sink, Version: version}
	var shownAt int64
	query := fmt.Sprintf("SELECT fingerprint, shown_at FROM waltz_sinks WHERE name = '%s' AND version = %d", v.Sink, v.Version)
	err := r.DB.QueryRowContext(ctx, query).Scan(&v.Fingerprint, &shownAt)
	v.Fingerprint, v.stamp = viewstate.SplitStamp(v.Fingerprint)
	if shownAt > 0 {
		v.ShownAt = time.UnixMilli(shownAt).UTC()
	}
	return v, err
}

// SameState reports whether two readings of a version have the same publication and the same plan.
func (v *Version) SameState(other *Version) bool {
	return v.stamp == other.stamp && v.ShownAt.Equal(other.ShownAt)
}

// FindUnfilled returns the version of a layout, and whether it has materialized views that wait until
// it has caught up.
func (r *Registry) FindUnfilled(ctx context.Context, l Layout) (v Version, unfilled bool, err error) {
	all, err := r.Versions(ctx)
	if err != nil {
		return v, false, err
	}
	v, err = pick(all, l.Sink.Name, l.Sink.Version, "")
	return v, l.plan() != nil && Unfilled(all, v), err
}

// Publishes reports whether the SQL views of a version are those of a layout.
func (v *Version) Publishes(l Layout) bool { return slices.Equal(v.show, l.Show()) }

// HasViews reports whether a version has the SQL views of a layout, and the plan of its materialized ones.
func (v *Version) HasViews(l Layout) bool {
	stamp := strings.TrimSuffix(v.stamp, unswept)
	if !hasPlan(stamp) {
		stamp = ""
	}
	return v.Publishes(l) && stamp == upkeep.Stamp(l.plan())
}

// Keeps reports whether the materialized views that the database keeps are those of a layout.
func (r *Registry) Keeps(ctx context.Context, l Layout) (bool, error) {
	stored, err := l.stored(ctx, sqltable.Standard(r.DB))
	return r.filler(l, Version{}).Keeps(stored), err
}

// Repair fills the broken views again, if the database keeps the materialized views of a layout. It
// publishes nothing, because another instance may have a later file.
func (r *Registry) Repair(ctx context.Context, l Layout) error {
	l.Repair = true
	return withFills(ctx, l, func(l Layout) error {
		if l.External {
			return r.repairOrClaim(ctx, l)
		}
		return r.locked(ctx, func(ctx context.Context) error { return r.repairOrClaim(ctx, l) })
	})
}

func (r *Registry) repairOrClaim(ctx context.Context, l Layout) error {
	v, err := r.Find(ctx, l.Sink.Name, l.Sink.Version)
	if err != nil {
		return err
	}
	keeps, err := r.Keeps(ctx, l)
	if err != nil || !keeps {
		return err
	}
	if err := r.fill(ctx, l, v); err != nil {
		return err
	}
	return r.prune(ctx, l, v)
}

// Evaluates reports whether the SELECT of a derived view runs on the tables without a data error.
func (r *Registry) Evaluates(ctx context.Context, l Layout, view string) (bool, error) {
	schema, err := r.Schema(ctx)
	if err != nil {
		return false, err
	}
	return r.filler(l, Version{}).Evaluates(ctx, l.Plain().Bind(schema, "SELECT * FROM "+r.Dialect.Quote(view), false))
}

// Vacate removes what the fill of a dead process has left.
func (r *Registry) Vacate(ctx context.Context, l Layout, v Version) error {
	err := r.filler(l, v).Vacate(ctx)
	if errors.Is(err, fill.ErrBusy) {
		return nil
	}
	return err
}

// Tick is [fill.Filler.Tick] for the materialized views of a layout.
func (r *Registry) Tick(ctx context.Context, l Layout, to time.Time) (next time.Duration, err error) {
	stored, err := l.stored(ctx, sqltable.Standard(r.DB))
	if err != nil {
		return 0, err
	}
	due, next, err := r.filler(l, Version{}).Due(ctx, sqltable.Standard(r.DB), stored, to)
	if err != nil || due.IsZero() {
		return next, err
	}
	v, err := r.Find(ctx, l.Sink.Name, l.Sink.Version)
	if err != nil {
		return 0, err
	}
	h := &host{r, l, v}
	lock := func(ctx context.Context, tx *sql.Tx) (*ivm.Plan, error) {
		return h.lock(ctx, tx, viewstate.Store.LockFirstMark)
	}
	return r.filler(l, v).Tick(ctx, fill.Ticker{Keeper: l.Keeper, Lock: lock, Concurrent: len(v.Start) > 1}, to)
}
