// Package maintain does what a running sink needs beside its batches. It finishes an edit of the SQL
// views, fills and repairs materialized views, advances their clock, and publishes again what a
// failover of the database has lost.
//
// Several instances may do all of that at once. The database decides which of them does the work.
package maintain

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/internal/matview/fill"
	"github.com/waltz-log/waltz/sinks/internal/tables"
	"github.com/waltz-log/waltz/waltz"
)

// lookEvery is how often a running sink reads the state of its views.
const lookEvery = time.Second

// Applier applies the log to the tables of a version.
type Applier interface {
	Run(ctx context.Context) error
	Status() []applier.PartitionStatus
	WaitFor(ctx context.Context, p waltz.Partition, id waltz.ID) error
}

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
	// Seen gets the states of the materialized views after each look.
	Seen *atomic.Pointer[tables.ViewStates]

	pending  bool     // the file's SQL views are yet to be published
	known    baseline // what the registry had after the last change
	repairer fill.Repairer
}

// Run runs an applier, and maintains its version meanwhile. If one of the two fails, both end.
func (m *Maintainer) Run(ctx context.Context, r *tables.Registry, a Applier) error {
	running, stop := context.WithCancel(ctx)
	defer stop()
	looks := make(chan look) // without a buffer, so that the worker never gets an old one
	var failed error
	var helpers sync.WaitGroup
	helpers.Go(func() { m.watch(running, r, looks) })
	helpers.Go(func() {
		failed = m.work(running, r, a, looks)
		stop()
	})
	err := a.Run(running)
	stop()
	helpers.Wait()
	return errors.Join(err, failed)
}

// work does what may take long, until ctx ends or an edit fails for good.
func (m *Maintainer) work(ctx context.Context, r *tables.Registry, a Applier, looks <-chan look) error {
	for {
		var seen look
		select {
		case seen = <-looks:
		case <-ctx.Done():
			return nil
		}
		err := m.step(ctx, r, a, seen)
		if err != nil && ctx.Err() == nil && !m.Waits(err) && !m.Transient(err) {
			return err
		}
	}
}

func (m *Maintainer) step(ctx context.Context, r *tables.Registry, a Applier, seen look) error {
	if !m.known.version.SameState(&seen.version) {
		// The applier reports a database that does not answer, or that has lost the version.
		if m.compare(ctx, r) != nil {
			return nil //nolint:nilerr // see above
		}
	}
	switch {
	case m.pending:
		return m.publish(ctx, r, m.Layout)
	case m.known.unfilled:
		return m.fillWhenCaughtUp(ctx, r, a)
	case len(seen.states.Filling) > 0:
		m.warn(ctx, "the remains of an interrupted fill could not be removed", r.Vacate(ctx, m.Layout, m.known.version))
	case len(seen.states.Broken) > 0:
		m.warn(ctx, "a broken materialized view could not be repaired", m.repair(ctx, r, a, seen))
	}
	return nil
}

// warn logs the error of work that is tried again, and that the batches don't depend on.
func (m *Maintainer) warn(ctx context.Context, message string, err error) {
	if err != nil && ctx.Err() == nil && !m.Waits(err) && !m.Transient(err) {
		m.Log.Warn(message, "error", err)
	}
}
