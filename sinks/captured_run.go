package sinks

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/internal/capture/capturer"
	"github.com/waltz-log/waltz/internal/capture/pgsource"
	"github.com/waltz-log/waltz/sinks/internal/captured"
	"github.com/waltz-log/waltz/sinks/internal/maintain"
	"github.com/waltz-log/waltz/sinks/internal/tables"
	"github.com/waltz-log/waltz/waltz"
)

// Rebuild copies all tables of a captured sink again, and returns when readers see the result. Until then they
// keep what they have. It returns the new version.
//
// If a process runs the sink, that does the work, and it must have the views of the file. Otherwise Rebuild
// calls connect, runs the sink itself, and closes the client.
func (s *Sink) Rebuild(ctx context.Context, connect func() (*waltz.Client, error), o applier.Options) (version int, err error) {
	if !s.Captured() {
		return 0, errors.New("the sink's source is not captured: give the file a higher version, and run that")
	}
	var request captured.Rebuild
	err = s.inStore(func(store *captured.Store, _ *tables.Registry) error {
		return store.AwaitRebuild(ctx, &request, s.waiter(o.Logger).log)
	})
	if errors.Is(err, captured.ErrNotRunning) {
		var client *waltz.Client
		client, err = connect()
		if err != nil {
			return 0, err
		}
		rebuild := func(r *captured.Runner, ctx context.Context) error { return r.Rebuild(ctx, &request) }
		err = errors.Join(s.runCaptured(ctx, applier.FromClient(client), o, rebuild), client.Close())
	}
	if err != nil {
		return 0, err
	}
	shown, err := s.shown(ctx)
	if err != nil {
		return 0, err
	}
	return shown.Version(), nil
}

// clientLog is the log of [applier.FromClient].
type clientLog interface {
	captured.Log
	Unwrap() *waltz.Client
}

// runCaptured calls run with the sink's runner. Meanwhile the sink's own capturer runs, if it has one.
func (s *Sink) runCaptured(ctx context.Context, log applier.Log, o applier.Options, run func(*captured.Runner, context.Context) error) error {
	source, is := unshared(log).(clientLog)
	if !is {
		return fmt.Errorf("%w, so it needs the log of applier.FromClient or sinks.Share", ErrCaptured)
	}
	if err := s.fill(&o); err != nil {
		return err
	}
	w := s.waiter(o.Logger)
	return s.inStore(func(store *captured.Store, r *tables.Registry) error {
		runner := captured.NewRunner(store, captured.Options{
			Host: s.host(source, w.log), Log: source, DB: s.options.DB, Applier: o,
			Capture: capture.Name(s.Capture()), Shared: !s.OwnsCapture(), Logger: w.log, Monitor: &s.live.monitor,
		})
		if !s.OwnsCapture() {
			return run(runner, ctx)
		}
		if err := runner.Prepare(ctx, func() error { return s.tryOut(ctx, r) }, pgsource.Transient); err != nil {
			return err
		}
		return s.withCapturer(ctx, source.Unwrap(), s.logger(o.Logger), func(ctx context.Context) error { return run(runner, ctx) })
	})
}

func (s *Sink) host(source applier.Log, log *slog.Logger) captured.Host {
	return captured.Host{
		Bind: s.bind, Waits: (&waiter{log: log}).waits, Transient: s.transient, CapturerProblem: s.capturerProblem,
		CapturerStandsBy: func() bool {
			status, found := s.CapturerStatus()
			return found && status.State == capturer.Standby
		},
		Maintainer: func(l tables.Layout) *maintain.Maintainer {
			s.live.keeper.Store(l.Keeper)
			return &maintain.Maintainer{
				Layout: l, Source: source, Log: log,
				Waits: (&waiter{log: log}).waits, Transient: s.transient, Frozen: s.frozen, Seen: s.seen,
			}
		},
	}
}

// tryOut checks the file against the source's catalog and the target. It changes neither.
func (s *Sink) tryOut(ctx context.Context, r *tables.Registry) error {
	preview, err := s.Preview(ctx, nil)
	if err != nil {
		return err
	}
	return preview.checkNextVersion(ctx, r)
}

// withCapturer runs the sink's capturer, and calls do when that has started. If one of them ends, both do.
func (s *Sink) withCapturer(ctx context.Context, client *waltz.Client, log *slog.Logger, do func(context.Context) error) error {
	needs := NeedsOf(s)
	c, err := capturer.New(capturer.Options{
		Name: capture.Name(s.Capture()), Source: s.Postgres(), Log: client, Tables: needs.Tables(), Needs: needs.Of, Logger: log,
	})
	if err != nil {
		return err
	}
	s.live.capturer.Store(c)
	both, running := errgroup.WithContext(ctx)
	capturing, stop := context.WithCancel(running)
	both.Go(func() error { return c.Run(capturing) })
	both.Go(func() error {
		defer stop()
		select {
		case <-c.Started():
			return do(running)
		case <-running.Done():
			return context.Cause(running)
		}
	})
	return both.Wait()
}

// capturedView is the view of a running captured sink. Its appliers come and go.
type capturedView struct{ monitor *captured.Monitor }

// Run implements [View].
func (capturedView) Run(context.Context) error { return errors.New("the view is already running") }

// Close implements [View]. [Sink.Run] closes the appliers.
func (capturedView) Close() error { return nil }

// Status implements [View].
func (v capturedView) Status() []applier.PartitionStatus { return v.monitor.Partitions() }

// WaitFor implements [View].
func (v capturedView) WaitFor(ctx context.Context, p waltz.Partition, id waltz.ID) error {
	if p != capture.Partition {
		return fmt.Errorf("%w, so it applies only partition %d", ErrCaptured, capture.Partition)
	}
	for !v.monitor.Shows(id) {
		if err := retry.Sleep(ctx, 10*time.Millisecond); err != nil {
			return err
		}
	}
	return nil
}
