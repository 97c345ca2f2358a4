// Package maintain does what a running sink needs beside its batches. It finishes an edit of the SQL
// views, fills and repairs materialized views, advances their clock, and publishes again what a
// failover of the database has lost. A [fill.Loop] drives this work.
package maintain

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/internal/matview/fill"
	"github.com/waltz-log/waltz/internal/matview/upkeep"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/sqlviews"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/sinks/internal/registry"
	"github.com/waltz-log/waltz/sinks/internal/tables"
	"github.com/waltz-log/waltz/sinks/internal/viewhost"
)

const (
	// pollEvery is how often a running sink reads the state of its views.
	pollEvery = time.Second
	// firstPoll is the delay before the first poll. A sink that ends sooner, as in a test, makes none.
	firstPoll = 50 * time.Millisecond
)

// Maintainer maintains one version of a sink. It is for one caller at a time.
type Maintainer struct {
	Layout tables.Layout
	Source applier.Log
	Log    *slog.Logger
	// Waits reports whether an error means that a change has to wait for others, and says so in the log.
	Waits func(error) bool
	// Transient reports whether an error of the database may pass.
	Transient func(error) bool
	// Frozen is the time at which the clock stands. If it is zero, the clock follows the database's.
	Frozen time.Time
	// Seen gets the states of the materialized views after each poll.
	Seen *atomic.Pointer[fill.States]
	// Filling is set during the first fill of a version, which holds up its batches. It may be nil.
	Filling *atomic.Bool

	pending  bool     // the file's SQL views are yet to be published
	known    baseline // what the registry had after the last change
	repairer fill.Repairer
}

// Run runs an applier, and maintains its version meanwhile. If one of the two fails, both end.
func (m *Maintainer) Run(ctx context.Context, r *registry.Registry, a tables.Applier) error {
	running, stop := context.WithCancel(ctx)
	defer stop()
	steps := fill.NewChore("fill or publish its views", m.Log, pollEvery/4)
	defer steps.Reset()
	w := &watcher{Maintainer: m, registry: r, ticks: fill.NewChore("advance the clock of its views", m.Log, pollEvery/4)}
	defer w.ticks.Reset()
	w.guarded = m.Layout.GuardedViews()
	w.drift = upkeep.Drift{Store: m.Layout.Store(), Plan: m.Layout.ViewPlan(), Log: m.Log, Remedy: "restart the sink, and run waltz sink rebuild --refill"}
	work := func(ctx context.Context, seen look) (fatal error) {
		steps.Try(ctx, func() error {
			err := m.step(ctx, r, a, seen)
			fatal = m.lasting(ctx, err)
			return m.reportable(err)
		})
		return fatal
	}
	loop := fill.Loop[look]{First: firstPoll, Every: pollEvery, Status: a.Status, Poll: w.poll, Tick: w.tick, Work: work}
	var failed error
	var maintenance sync.WaitGroup
	maintenance.Go(func() {
		failed = loop.Run(running)
		stop()
	})
	err := a.Run(running)
	stop()
	maintenance.Wait()
	return errors.Join(err, failed)
}

func (m *Maintainer) step(ctx context.Context, r *registry.Registry, a tables.Applier, seen look) error {
	if !m.known.version.SameState(&seen.version) {
		// The applier reports a database that does not answer, or that has lost the version.
		if m.compare(ctx, r) != nil {
			return nil //nolint:nilerr // see above
		}
	}
	switch {
	case m.pending:
		return m.Publish(ctx, r)
	case m.known.unfilled:
		return m.fillWhenCaughtUp(ctx, r, a)
	case len(seen.states.Filling) > 0:
		return m.optional(ctx, "the remains of an interrupted fill could not be removed", viewhost.New(r, m.Layout).Vacate(ctx, m.known.version))
	case len(seen.states.Broken) > 0:
		return m.optional(ctx, "a broken materialized view could not be repaired", m.repair(ctx, r, a, seen))
	}
	return nil
}

// errOptional marks the failure of work that the batches don't depend on.
var errOptional = errors.New("the sink continues")

// optional logs an error, and keeps it from ending the sink.
func (m *Maintainer) optional(ctx context.Context, message string, err error) error {
	if m.lasting(ctx, err) == nil {
		return err
	}
	m.Log.Warn(message, "error", err)
	return fmt.Errorf("%w; %w", err, errOptional)
}

// reportable returns an error without values of rows, or nil if another process is doing the work.
func (m *Maintainer) reportable(err error) error {
	if err == nil || errors.Is(err, fill.ErrBusy) || errors.Is(err, fill.ErrOvertaken) {
		return nil
	}
	if sqltable.SQLState(err) == "57014" {
		return errors.New("57014 query_canceled: raise statement_timeout for the sink's user, or connect without a pooler")
	}
	if fault, known := sqldb.Fault(m.Layout.Dialect, err); known && !errors.Is(err, sqlviews.ErrInUse) {
		return errors.New(fault.Code + " " + fault.Text)
	}
	return err
}

// lasting returns err, or nil if the error passes by itself.
func (m *Maintainer) lasting(ctx context.Context, err error) error {
	if err == nil || ctx.Err() != nil || errors.Is(err, errOptional) || m.Waits(err) || m.Transient(err) {
		return nil //nolint:nilerr // the loop tries again, or has been stopped
	}
	return err
}

// repair fills the broken views again, if the SELECT of one of them works by now.
func (m *Maintainer) repair(ctx context.Context, r *registry.Registry, a tables.Applier, seen look) error {
	partitions := a.Status()
	if !m.repairer.Due(partitions, &seen.states) {
		return nil
	}
	host := viewhost.New(r, m.Layout)
	keeps, err := host.Keeps(ctx)
	if err != nil || !keeps {
		return err
	}
	works := func(view string) (bool, error) { return host.Evaluates(ctx, view) }
	return m.repairer.Attempt(partitions, &seen.states, works, func() error { return host.Repair(ctx) })
}
