package sinks

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/internal/capture/capturer"
	"github.com/waltz-log/waltz/internal/capture/pgsource"
	"github.com/waltz-log/waltz/internal/sql/heartbeat"
	"github.com/waltz-log/waltz/sinks/internal/binding"
	"github.com/waltz-log/waltz/sinks/internal/captured"
	"github.com/waltz-log/waltz/sinks/internal/maintain"
	"github.com/waltz-log/waltz/sinks/internal/registry"
	"github.com/waltz-log/waltz/sinks/internal/tables"
	"github.com/waltz-log/waltz/waltz"
)

// captureConfig says which capture a sink reads, and with which SELECTs.
type captureConfig struct {
	name     capture.Name
	postgres string // the address of the captured database; it may be ""
	owned    bool   // the sink runs the capturer
	selects  *binding.File
	digest   string // identifies the views, as the file has them
}

// store returns what a sink's database has about the capture.
func (c captureConfig) store(r *registry.Registry, sink string) *captured.Store {
	store := captured.NewStore(r, sink)
	store.Views = c.digest
	return store
}

// withSource calls do with a connection to the source, and again if a table was locked.
// If the source has no address, the field Conn is nil.
func (c captureConfig) withSource(ctx context.Context, do func(*pgsource.Conn) error) error {
	if c.postgres == "" {
		return do(&pgsource.Conn{})
	}
	source, err := pgsource.New(c.postgres, c.name)
	if err != nil {
		return err
	}
	return source.Yielding(ctx, do)
}

// captureSource is the [source] of a sink over a captured database. The tables follow from that database's
// catalog, and the sink manages its versions itself.
type captureSource struct {
	*spec // without tables, and with the SELECTs as they are in the file
	captureConfig
	previewed *boundVersion // nil except in the result of [Sink.Preview]
}

func newCaptureSource(s *spec, selects *binding.File) *captureSource {
	h := sha256.New()
	for _, d := range s.rules.Derived {
		fmt.Fprintf(h, "%q %q %t %q\n", d.Name, d.SQL, d.Materialized, d.Indexes)
	}
	return &captureSource{spec: s, captureConfig: captureConfig{
		name:     capture.Name(cmp.Or(s.file.Source.Capture.Value, s.rules.Name)),
		postgres: cmp.Or(s.options.Postgres, s.file.Source.Postgres.Value),
		owned:    s.file.Source.Capture.Value == "",
		selects:  selects,
		digest:   hex.EncodeToString(h.Sum(nil)[:16]),
	}}
}

func (src *captureSource) capture() captureConfig { return src.captureConfig }

func (*captureSource) sharedHeaders() []waltz.Header { return []waltz.Header{} } // the sink has its own subscription

func (*captureSource) requireLog(reason string) error {
	return fmt.Errorf("%w, %s", ErrCaptured, reason)
}

func (src *captureSource) requireTables(reason string) error {
	if src.previewed == nil {
		return src.requireLog(reason)
	}
	return nil
}

func (src *captureSource) planned(int) (tables.Layout, error) {
	if err := src.requireTables(askSource); err != nil {
		return tables.Layout{}, err
	}
	return src.previewed.planned(1) // a capture is in one partition
}

func (src *captureSource) mirrored(table string) string {
	return src.previewed.binding.Mirror(table).Table.TableName.String()
}

func (src *captureSource) shown(ctx context.Context) (*spec, error) {
	shown, err := src.shownVersion(ctx)
	return shown.spec, err
}

// shownVersion returns the version that readers see.
func (src *captureSource) shownVersion(ctx context.Context) (shown boundVersion, err error) {
	if src.previewed != nil {
		return *src.previewed, nil
	}
	err = src.inStore(func(store *captured.Store, r *registry.Registry) error {
		catalog, version, invalid, err := store.Shown(ctx, src.bind)
		if err == nil {
			shown, err = src.boundTo(catalog, version, invalid...)
		}
		if err != nil {
			return err
		}
		v, err := r.Find(ctx, src.rules.Name, version)
		shown.layout(shown.dialect, 1).Keep(v.Kept)
		return err
	})
	return shown, err
}

// inStore calls do with what the sink's database has about its capture.
func (src *captureSource) inStore(do func(*captured.Store, *registry.Registry) error) error {
	return src.db.withRegistry(func(r *registry.Registry) error { return do(src.store(r, src.rules.Name), r) })
}

func (src *captureSource) pause(ctx context.Context, paused bool) error {
	return src.inStore(func(store *captured.Store, _ *registry.Registry) error { return store.Pause(ctx, paused) })
}

func (src *captureSource) dropAll(ctx context.Context) error {
	return src.inStore(func(store *captured.Store, _ *registry.Registry) error {
		err := store.AwaitStopped(ctx)
		if errors.Is(err, captured.ErrRunning) {
			return fmt.Errorf("%w, and would copy everything again: stop waltz sink run first", err)
		}
		if err != nil {
			return err
		}
		return src.db.waiter(nil).retry(ctx, func() error { return store.DropAll(ctx) })
	})
}

func (src *captureSource) hold(p waltz.Partition) waltz.ID {
	if p != capture.Partition {
		return math.MaxInt64
	}
	needed := src.live.monitor.Needed()
	if c := src.live.capturer.Load(); c != nil {
		return min(needed, c.Needed())
	}
	return needed
}

func (src *captureSource) run(ctx context.Context, log applier.Log, o applier.Options, opened func(View)) error {
	if opened != nil {
		opened(capturedView{&src.live.monitor})
	}
	return src.withRunner(ctx, log, o, func(r *captured.Runner, ctx context.Context) error {
		return src.withHeartbeat(ctx, o, r.Describe, func(ctx context.Context, w *heartbeat.Writer) error {
			w.TakeTurns(r.Monitor)
			return r.Run(ctx)
		})
	})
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
	w := src.db.waiter(o.Logger)
	return src.inStore(func(store *captured.Store, r *registry.Registry) error {
		runner := captured.NewRunner(store, captured.Options{
			Host: src.host(source, w.log), Log: source, DB: src.db.address, Applier: src.applierOptions(o),
			Capture: src.name, Shared: !src.owned, Logger: w.log, Monitor: &src.live.monitor,
		})
		if !src.owned {
			return run(runner, ctx)
		}
		if err := runner.Prepare(ctx, func() error { return src.tryOut(ctx, r, nil) }, pgsource.Transient); err != nil {
			return err
		}
		return src.withCapturer(ctx, source.Unwrap(), src.db.logger(o.Logger), runner, run)
	})
}

func (src *captureSource) host(source applier.Log, log *slog.Logger) captured.Host {
	return captured.Host{
		Bind: src.bind, Invalid: src.invalidViews,
		Waits: (&waiter{log: log}).waits, Transient: src.db.transient, CapturerProblem: src.live.capturerProblem,
		CapturerStandsBy: func() bool {
			status, found := src.live.capturerStatus()
			return found && status.State == capturer.Standby
		},
		Maintainer: func(l tables.Layout) *maintain.Maintainer {
			src.live.invalid.Store(invalidIn(l.Dialect, l.SQLViews(), time.Now()))
			return src.maintainer(l, source, &waiter{log: log})
		},
	}
}

// tryOut checks the file against the source's catalog and the target. It changes neither.
func (src *captureSource) tryOut(ctx context.Context, r *registry.Registry, log *waltz.Client) error {
	_, names, err := src.store(r, src.rules.Name).Accepted(ctx)
	if err != nil {
		return err
	}
	catalog, missing, err := src.sourceCatalog(ctx, log, names)
	if err != nil {
		return err
	}
	if catalog.Names == nil {
		if err := src.selects.CheckMissing(missing); err != nil {
			return err
		}
	}
	invalid, err := src.invalidViews(ctx, r, &capture.Manifest{Catalog: *catalog})
	if err != nil {
		return err
	}
	b, err := src.selects.With(invalid).Bind(catalog)
	if err != nil {
		return err
	}
	return src.checkNextVersion(ctx, r, b)
}

// storedNames returns what the file's names were last bound to. It returns nil unless the target tells that soon.
func (src *captureSource) storedNames(ctx context.Context) (names capture.Names) {
	if missing, err := src.db.missingFile(); missing != "" || err != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	_ = src.inStore(func(store *captured.Store, _ *registry.Registry) (err error) {
		_, names, err = store.Accepted(ctx)
		return err
	})
	return names
}

// withCapturer runs the sink's capturer, and calls run when that has started. If one of them ends, both do.
func (src *captureSource) withCapturer(ctx context.Context, client *waltz.Client, log *slog.Logger, runner *captured.Runner, run func(*captured.Runner, context.Context) error) error {
	needs := binding.Files{src.selects}
	c, err := capturer.New(capturer.Options{
		Name: src.name, Source: src.postgres, Log: client, Tables: needs.Tables(), Needs: needs.Needs, Logger: log,
		Objects: needs.Objects(), Names: needs.Names, FirstNames: src.storedNames,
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
		if err := runner.AwaitCapturer(running, c.Started()); err != nil {
			return err
		}
		return run(runner, running)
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
