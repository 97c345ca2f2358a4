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
	"github.com/waltz-log/waltz/sinks/internal/binding"
	"github.com/waltz-log/waltz/sinks/internal/captured"
	"github.com/waltz-log/waltz/sinks/internal/maintain"
	"github.com/waltz-log/waltz/sinks/internal/registry"
	"github.com/waltz-log/waltz/sinks/internal/tables"
	"github.com/waltz-log/waltz/waltz"
)

func (src *captureSource) run(ctx context.Context, log applier.Log, o applier.Options, opened func(View)) error {
	if opened != nil {
		opened(capturedView{&src.live.monitor})
	}
	return src.withRunner(ctx, log, o, (*captured.Runner).Run)
}

func (src *captureSource) rebuild(ctx context.Context, connect func() (*waltz.Client, error), o applier.Options) (version int, err error) {
	var request captured.Rebuild
	err = src.inStore(func(store *captured.Store, _ *registry.Registry) error {
		return store.AwaitRebuild(ctx, &request, src.db.waiter(o.Logger).log)
	})
	if errors.Is(err, captured.ErrNotRunning) {
		var client *waltz.Client
		client, err = connect()
		if err != nil {
			return 0, err
		}
		rebuild := func(r *captured.Runner, ctx context.Context) error { return r.Rebuild(ctx, &request) }
		err = errors.Join(src.withRunner(ctx, applier.FromClient(client), o, rebuild), client.Close())
	}
	if err != nil {
		return 0, err
	}
	shown, err := src.shown(ctx)
	if err != nil {
		return 0, err
	}
	return shown.rules.Version, nil
}

// clientLog is the log of [applier.FromClient].
type clientLog interface {
	captured.Log
	Unwrap() *waltz.Client
}

// withRunner calls run with the sink's runner. Meanwhile the sink's own capturer runs, if it has one.
func (src *captureSource) withRunner(ctx context.Context, log applier.Log, o applier.Options, run func(*captured.Runner, context.Context) error) error {
	source, is := unshared(log).(clientLog)
	if !is {
		return fmt.Errorf("%w, so it needs the log of applier.FromClient or sinks.Share", ErrCaptured)
	}
	if err := src.setOptions(&o); err != nil {
		return err
	}
	w := src.db.waiter(o.Logger)
	return src.inStore(func(store *captured.Store, r *registry.Registry) error {
		runner := captured.NewRunner(store, captured.Options{
			Host: src.host(source, w.log), Log: source, DB: src.db.address, Applier: o,
			Capture: src.name, Shared: !src.owned, Logger: w.log, Monitor: &src.live.monitor,
		})
		if !src.owned {
			return run(runner, ctx)
		}
		if err := runner.Prepare(ctx, func() error { return src.tryOut(ctx, r) }, pgsource.Transient); err != nil {
			return err
		}
		return src.withCapturer(ctx, source.Unwrap(), src.db.logger(o.Logger), func(ctx context.Context) error { return run(runner, ctx) })
	})
}

func (src *captureSource) host(source applier.Log, log *slog.Logger) captured.Host {
	return captured.Host{
		Bind: src.bind, Waits: (&waiter{log: log}).waits, Transient: src.db.transient, CapturerProblem: src.live.capturerProblem,
		CapturerStandsBy: func() bool {
			status, found := src.live.capturerStatus()
			return found && status.State == capturer.Standby
		},
		Maintainer: func(l tables.Layout) *maintain.Maintainer {
			return src.maintainer(l, source, &waiter{log: log})
		},
	}
}

// tryOut checks the file against the source's catalog and the target. It changes neither.
func (src *captureSource) tryOut(ctx context.Context, r *registry.Registry) error {
	preview, err := src.bindNow(ctx, nil)
	if err != nil {
		return err
	}
	return src.checkNextVersion(ctx, r, preview.binding)
}

// withCapturer runs the sink's capturer, and calls do when that has started. If one of them ends, both do.
func (src *captureSource) withCapturer(ctx context.Context, client *waltz.Client, log *slog.Logger, do func(context.Context) error) error {
	needs := binding.Files{src.selects}
	c, err := capturer.New(capturer.Options{
		Name: src.name, Source: src.postgres, Log: client, Tables: needs.Tables(), Needs: needs.Needs, Logger: log,
	})
	if err != nil {
		return err
	}
	src.live.capturer.Store(c)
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
