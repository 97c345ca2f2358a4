package tables

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/waltz-log/waltz/internal/matview/fill"
	"github.com/waltz-log/waltz/internal/matview/ivm"
	"github.com/waltz-log/waltz/internal/matview/upkeep"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/sqlviews"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
)

// The materialized views of a version change in four steps. After a crash, the next start continues.
//
//  1. [Registry.fill] creates the new steps, fills them, and stores a plan that keeps both the old and the new.
//  2. The SQL views are published. Readers have seen the old steps until here.
//  3. [Registry.prune] stores a plan with only the new steps.
//  4. It drops the others.
//
// The registry has a stamp of the stored plan behind the fingerprint, where each batch looks for it. A release
// that knows no materialized views therefore refuses to start. One that is running sees [viewstate.Fenced] as a pause.
const (
	noPlan  = viewstate.NoPlan // the stamp of a version that is fenced, but keeps no view
	unswept = "-"              // ends the stamp until step 4 is done

	// fenceWait is the time in which running instances notice a pause.
	fenceWait = 2 * time.Second
)

func hasPlan(stamp string) bool { return stamp != "" && stamp != noPlan }

// unsweptStamp returns the stamp with which a plan is stored. plan may be nil.
func unsweptStamp(plan *ivm.Plan) string {
	if plan == nil {
		return noPlan
	}
	return upkeep.Stamp(plan) + unswept
}

// Unfilled reports whether the materialized views of a version wait until it has caught up, because nobody reads it.
func Unfilled(all []Version, v Version) bool {
	return !hasPlan(v.stamp) && !v.Shown && v.ShownAt.IsZero() && shownOf(all, v.Sink).Version != 0
}

// outdated reports whether the database keeps other views for a version than those of a layout.
func (l Layout) outdated(all []Version, v Version) bool {
	return l.Refill || l.Repair || v.stamp != upkeep.Stamp(l.plan()) && (l.Fill || !Unfilled(all, v))
}

func (r *Registry) setStamp(v Version, stamp string) string {
	fingerprint := viewstate.JoinStamp(v.Fingerprint, stamp)
	paused := viewstate.Fenced.Set(stamp != "")
	return fmt.Sprintf("UPDATE waltz_sinks SET fingerprint = '%s', paused = %s WHERE name = '%s' AND version = %d", fingerprint, paused, v.Sink, v.Version)
}

// ErrLong means that [Layout.Hurry] forbids a fill that may take a while.
var ErrLong = errors.New("the materialized views must be filled from large tables")

// claimedError is no failure: the caller must run the job, without the lock of the registry, and then
// try again.
type claimedError struct{ job *fill.Job }

func (*claimedError) Error() string { return "the materialized views must be filled first" }

// withFills calls do until it needs no further job.
func withFills(ctx context.Context, l Layout, do func(Layout) error) error {
	for {
		err := do(l)
		claimed, is := errors.AsType[*claimedError](err)
		if !is {
			return err
		}
		err = claimed.job.Run(ctx)
		if err != nil {
			return err
		}
		l.filled = true
	}
}

// fill makes the database keep the views of a layout, beside those that it keeps already. If readers
// see the version, it leaves long work to a job, and returns a [*claimedError].
func (r *Registry) fill(ctx context.Context, l Layout, v Version) error {
	f := r.filler(l, v)
	if err := f.Vacate(ctx); err != nil && (!l.External || !refused(err)) {
		return err
	}
	if f.Plan == nil || v.stamp == upkeep.Stamp(f.Plan) && !l.Refill && !l.Repair {
		return nil
	}
	if l.External {
		if err := r.checkSteps(ctx, l); err != nil {
			return err
		}
		if err := r.checkAssumptions(ctx, l); err != nil {
			return err
		}
	}
	work, err := r.work(ctx, l, f)
	if err != nil || !work && l.filled {
		return err
	}
	online := work && v.Shown && !l.External && !l.Refill && l.redirectable()
	if online && l.Hurry {
		if err := hurry(ctx, f); err != nil {
			return err
		}
	}
	if err := r.fence(ctx, v); err != nil {
		return err
	}
	if online {
		job, err := f.Claim(ctx)
		if err != nil {
			return err
		}
		job.Reached = l.Reached
		return &claimedError{job}
	}
	if !l.External {
		if err := f.Create(ctx, v.Shown); err != nil {
			return err
		}
	}
	return f.Locked(ctx, l.Refill)
}

// work reports whether steps must be filled or indexes built. Views that a job has just found to be
// broken are left as they are.
func (r *Registry) work(ctx context.Context, l Layout, f *fill.Filler) (bool, error) {
	stored, broken, err := l.storedState(ctx, sqltable.Standard(r.DB))
	if err != nil {
		return false, err
	}
	if l.filled {
		broken = nil
	}
	return f.Lacks(ctx, stored, broken)
}

// hurry returns [ErrLong] if a view reads a large table.
func hurry(ctx context.Context, f *fill.Filler) error {
	large, err := f.ReadsLarge(ctx)
	if large {
		return ErrLong
	}
	return err
}

// fence stops the instances of releases that know no materialized views, unless that has been done.
func (r *Registry) fence(ctx context.Context, v Version) error {
	if v.stamp != "" {
		return nil
	}
	if err := sqlviews.Execute(ctx, r.DB, []string{r.setStamp(v, noPlan)}); err != nil {
		return err
	}
	select {
	case <-time.After(fenceWait):
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// prune makes the database keep only the views of a layout. Readers must no longer see others.
func (r *Registry) prune(ctx context.Context, l Layout, v Version) error {
	f := r.filler(l, v)
	if v.stamp == upkeep.Stamp(f.Plan) && (f.Plan == nil || !l.Refill && !l.Repair) {
		return nil
	}
	pruned, err := f.Prune(ctx)
	if err != nil {
		return err
	}
	if !l.External {
		err := f.Sweep(ctx, pruned)
		if refused(err) { // the stamp stays unswept, so each start tries again
			r.log.Warn("tables or indexes that no materialized view needs could not be dropped", "sink", v.Sink, "error", err)
			return nil
		}
		if err != nil {
			return err
		}
	}
	// If a failover has lost the plan meanwhile, the registry must not get its stamp.
	unchanged := fmt.Sprintf(" AND fingerprint = '%s'", viewstate.JoinStamp(v.Fingerprint, unsweptStamp(f.Plan)))
	return sqlviews.Execute(ctx, r.DB, []string{r.setStamp(v, upkeep.Stamp(f.Plan)) + unchanged})
}

// stored returns the plan that the database has, or nil.
func (l Layout) stored(ctx context.Context, c sqltable.Conn) (*ivm.Plan, error) {
	p, err := l.program(ctx, c)
	if p == nil {
		return nil, err
	}
	return p.Plan, err
}

// storedState returns the plan that the database has, or nil, and its broken views.
func (l Layout) storedState(ctx context.Context, c sqltable.Conn) (*ivm.Plan, upkeep.Broken, error) {
	stored, err := l.stored(ctx, c)
	if err != nil {
		return nil, nil, err
	}
	broken, err := l.store().BrokenIn(ctx, c, stored)
	return stored, broken, err
}

// Filled returns those materialized views of a layout that the database has, even if they are broken.
func (l Layout) Filled(ctx context.Context, tx *sql.Tx) (views []*ivm.View, err error) {
	plan := l.plan()
	if plan == nil {
		return nil, nil
	}
	stored, err := l.stored(ctx, sqltable.Standard(tx))
	return slices.DeleteFunc(slices.Clone(plan.Views), func(v *ivm.View) bool {
		return slices.ContainsFunc(plan.Steps, func(s *ivm.Step) bool { return slices.Contains(s.Views, v.Name) && stored.Step(s.Name) == nil })
	}), err
}
