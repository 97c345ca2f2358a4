package sinks

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/sql/heartbeat"
	"github.com/waltz-log/waltz/sinks/internal/maintain"
	"github.com/waltz-log/waltz/sinks/internal/registry"
	"github.com/waltz-log/waltz/sinks/internal/tables"
)

// pauseEvery is how often a running sink asks whether it is paused.
const pauseEvery = time.Second

// Run applies the log until ctx ends, as [Sink.Open] and Run of the view do. It also waits while
// the sink is paused. opened is called with the view, and may be nil. Sinks that run in one process
// can use the log of [Share].
//
// If the database is down, starting, locked or has no free connection, Run keeps trying to open the
// view. If an edit of the SQL views has to wait for readers, or for a fill from large tables, Run
// applies the log meanwhile.
//
// If the log has services, Run publishes the fields that the sink reads, so that their plans can name it.
//
// If another process replaces the tables, the error is [ErrReplaced].
//
// If the source is captured, Run also makes the sink's versions, and runs its capturer unless the file has
// source.capture. The log must be that of [applier.FromClient] or [Share]. Mistakes of the file and of the
// source's set-up end Run at its start. Later it retries, and [Sink.CaptureStatus] says why.
func (s *Sink) Run(ctx context.Context, log applier.Log, o applier.Options, opened func(View)) error {
	return s.source.run(ctx, log, o, opened)
}

// runner applies the log to one version, unless that version is paused or replaced.
type runner struct {
	opener
	registry *registry.Registry
}

func (r runner) run(ctx context.Context, opened func(View)) error {
	var open atomic.Bool
	describe := func(_ context.Context, state *heartbeat.State) {
		if !open.Load() {
			state.Starting = true
			state.Waiting = "it is opening its tables"
		}
	}
	return r.withHeartbeat(ctx, r.given, describe, func(ctx context.Context, w *heartbeat.Writer) error {
		return r.apply(ctx, func(v tables.Applier) {
			open.Store(true)
			w.TakeTurns(tables.SoleWriter(v))
			w.Wake()
			if opened != nil {
				opened(v)
			}
		})
	})
}

func (r runner) apply(ctx context.Context, opened func(tables.Applier)) error {
	r.given.Internal.Retired = r.replaced
	l := r.layout(r.registry.Dialect, r.log.Partitions())
	m := r.maintainer(l, r.log, r.db.waiter(r.given.Logger))
	var v tables.Applier
	err := r.db.whileDown(ctx, r.given.Logger, func() (err error) {
		v, err = r.open(ctx, l, func() error { return m.Start(ctx, r.registry) })
		return err
	})
	if err != nil {
		return r.blameReplacement(ctx, err)
	}
	opened(v)
	for ctx.Err() == nil && err == nil {
		switch paused, replaced := r.standing(ctx); {
		case replaced:
			err = ErrReplaced
		case paused:
			_ = retry.Sleep(ctx, pauseEvery)
		default:
			err = r.blameReplacement(ctx, r.runUntilPaused(ctx, v, m))
		}
	}
	return errors.Join(err, v.Close())
}

func (r runner) runUntilPaused(ctx context.Context, v tables.Applier, m *maintain.Maintainer) error {
	running, stop := context.WithCancel(ctx)
	defer stop()
	ended := make(chan error, 1)
	go func() { ended <- m.Run(running, r.registry, v) }()
	for checked := false; ; {
		select {
		case err := <-ended:
			return err
		case <-time.After(pauseEvery):
			if paused, replaced := r.standing(ctx); paused || replaced {
				stop()
			}
			if !checked && caughtUp(v) {
				checked = r.warnIfUnpromoted(ctx) == nil // the applier reports a database that does not answer
			}
		}
	}
}

// caughtUp reports whether a running view has all that the log had at its start.
func caughtUp(v View) bool {
	return !slices.ContainsFunc(v.Status(), func(p applier.PartitionStatus) bool {
		follows := p.State == applier.StateApplying || p.State == applier.StateStandingBy
		return !follows || p.HighWaterMark < p.StartMark
	})
}

// warnIfUnpromoted logs a warning if readers see an earlier version.
func (r runner) warnIfUnpromoted(ctx context.Context) error {
	all, err := r.registry.Presences(ctx, r.rules.Name)
	for _, p := range all {
		if p.Shown && registry.Written(p.Version) < registry.Written(r.rules.Version) {
			r.db.logger(r.given.Logger).Warn("this version has caught up, but readers don't see it: to switch them to it, run waltz sink promote",
				"sink", r.rules.Name, "version", r.rules.Version, "active_version", p.Version)
		}
	}
	return err
}

// standing reports whether the version is paused, and whether it was replaced. If the database does not answer, it
// is neither: the applier reports that trouble, and waits for its end.
func (r runner) standing(ctx context.Context) (paused, replaced bool) {
	all, err := r.registry.Presences(ctx, r.rules.Name)
	if err != nil {
		return false, false
	}
	paused = slices.ContainsFunc(all, func(p registry.Presence) bool { return p.Version == r.rules.Version && p.Paused })
	return paused, registry.Replaced(all, r.rules.Version)
}

func (r runner) replaced(ctx context.Context) bool {
	_, replaced := r.standing(ctx)
	return replaced
}

// blameReplacement returns [ErrReplaced] instead of an error, if that is why the tables are gone.
func (r runner) blameReplacement(ctx context.Context, err error) error {
	if err == nil {
		return nil
	}
	if r.replaced(ctx) {
		return ErrReplaced
	}
	return err
}

// warnIfUndone logs a warning if this version is gone and no later version exists, as when a failover has lost a rebuild.
func (r runner) warnIfUndone(ctx context.Context) {
	all, err := r.registry.Presences(ctx, r.rules.Name)
	if err == nil && !slices.ContainsFunc(all, func(p registry.Presence) bool { return p.Version > r.rules.Version }) {
		r.db.logger(r.given.Logger).Warn("the database has lost a rebuild, as in a failover, and has the earlier tables again: repeat waltz sink rebuild --replace or --force",
			"sink", r.rules.Name, "lost_version", r.rules.Version)
	}
}
