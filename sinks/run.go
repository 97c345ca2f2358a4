package sinks

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/sinks/internal/captured"
	"github.com/waltz-log/waltz/sinks/internal/maintain"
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
// If another process replaces the tables, the error is [ErrReplaced].
//
// If the source is captured, Run also makes the sink's versions, and runs its capturer unless the file has
// source.capture. The log must be that of [applier.FromClient] or [Share]. Mistakes of the file and of the
// source's set-up end Run at its start. Later it retries, and [Sink.CaptureStatus] says why.
func (s *Sink) Run(ctx context.Context, log applier.Log, o applier.Options, opened func(View)) error {
	if s.Captured() {
		if opened != nil {
			opened(capturedView{&s.live.monitor})
		}
		return s.runCaptured(ctx, log, o, (*captured.Runner).Run)
	}
	var current *Sink
	err := s.whileDown(ctx, o.Logger, func() (err error) {
		current, err = s.running(ctx)
		return err
	})
	if err != nil {
		return err
	}
	err = current.run(ctx, log, o, opened)
	if errors.Is(err, ErrReplaced) {
		current.warnIfUndone(ctx, o.Logger)
	}
	return withRemedy(err)
}

// warnIfUndone logs a warning if only earlier tables have replaced those of this version.
func (s *Sink) warnIfUndone(ctx context.Context, log *slog.Logger) {
	var all []tables.Presence
	err := s.inRegistry(func(r *tables.Registry) (err error) {
		all, err = r.Presences(ctx, s.Name())
		return err
	})
	if err == nil && !slices.ContainsFunc(all, func(p tables.Presence) bool { return p.Version > s.Version() }) {
		s.logger(log).Warn("the database has lost a rebuild, as in a failover, and has the earlier tables again: repeat waltz sink rebuild --replace or --force",
			"sink", s.Name(), "lost_version", s.Version())
	}
}

// run is [Sink.Run] for one version.
func (s *Sink) run(ctx context.Context, log applier.Log, o applier.Options, opened func(View)) error {
	return s.inRegistry(func(r *tables.Registry) error {
		m := s.maintainer(r.Dialect, log, s.waiter(o.Logger))
		var v View
		err := s.whileDown(ctx, o.Logger, func() (err error) {
			v, err = s.open(ctx, log, o, func() error { return m.Start(ctx, r) })
			return err
		})
		if err != nil {
			return s.blameReplacement(ctx, r, err)
		}
		if opened != nil {
			opened(v)
		}
		for ctx.Err() == nil && err == nil {
			paused, replaced := s.standing(ctx, r)
			if replaced {
				err = ErrReplaced
				break
			}
			if !paused {
				err = s.blameReplacement(ctx, r, s.runUntilPaused(ctx, r, v, m))
				continue
			}
			_ = retry.Sleep(ctx, pauseEvery)
		}
		return errors.Join(err, v.Close())
	})
}

func (s *Sink) maintainer(d sqldialect.Dialect, log applier.Log, w *waiter) *maintain.Maintainer {
	return &maintain.Maintainer{
		Layout: s.layout(d, log.Partitions()), Source: log, Log: w.log,
		Waits: w.waits, Transient: s.transient, Frozen: s.frozen, Seen: s.seen,
	}
}

// whileDown calls do again after the errors that a running view would retry.
func (s *Sink) whileDown(ctx context.Context, log *slog.Logger, do func() error) error {
	pauses := retry.Backoff{Min: 100 * time.Millisecond, Max: 5 * time.Second}
	for {
		err := do()
		if err == nil || !s.transient(err) {
			return err
		}
		pause := pauses.Next()
		if ctx.Err() == nil {
			s.logger(log).Warn("the database does not answer, trying again", "sink", s.Name(), "pause", pause, "error", err)
		}
		if err := retry.Sleep(ctx, pause); err != nil {
			return err
		}
	}
}

// transient reports whether an error of the sink's database may pass.
func (s *Sink) transient(err error) bool { return sqldb.Transient(s.options.DB, err) }

func (s *Sink) runUntilPaused(ctx context.Context, r *tables.Registry, v View, m *maintain.Maintainer) error {
	running, stop := context.WithCancel(ctx)
	defer stop()
	ended := make(chan error, 1)
	go func() { ended <- m.Run(running, r, v) }()
	for {
		select {
		case err := <-ended:
			return err
		case <-time.After(pauseEvery):
			if paused, replaced := s.standing(ctx, r); paused || replaced {
				stop()
			}
		}
	}
}

// standing reports whether the version is paused, and whether it was replaced. If the database does not answer, it
// is neither: the applier reports that trouble, and waits for its end.
func (s *Sink) standing(ctx context.Context, r *tables.Registry) (paused, replaced bool) {
	all, err := r.Presences(ctx, s.Name())
	if err != nil {
		return false, false
	}
	paused = slices.ContainsFunc(all, func(p tables.Presence) bool { return p.Version == s.Version() && p.Paused })
	return paused, tables.Replaced(all, s.Version())
}

// blameReplacement returns [ErrReplaced] instead of an error, if that is why the tables are gone.
func (s *Sink) blameReplacement(ctx context.Context, r *tables.Registry, err error) error {
	if err == nil {
		return nil
	}
	if _, replaced := s.standing(ctx, r); replaced {
		return ErrReplaced
	}
	return err
}
