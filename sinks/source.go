package sinks

import (
	"context"
	"errors"
	"fmt"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/servicestate/contract"
	"github.com/waltz-log/waltz/sinks/internal/publish"
	"github.com/waltz-log/waltz/sinks/internal/registry"
	"github.com/waltz-log/waltz/sinks/internal/tables"
	"github.com/waltz-log/waltz/sinks/internal/viewhost"
	"github.com/waltz-log/waltz/waltz"
)

// source has all that differs between a sink that applies rules to a log, and a sink that mirrors a
// captured database. [Parse] chooses one. Methods without a comment implement those of [Sink].
type source interface {
	// capture describes the capture. It is the zero value for a log.
	capture() captureConfig
	// requireLog returns an [ErrCaptured] with a reason if the source is captured.
	requireLog(reason string) error
	// requireTables is like requireLog, but accepts a preview, whose tables are known.
	requireTables(reason string) error
	// shown returns the version whose tables can be read.
	shown(ctx context.Context) (*spec, error)
	// planned returns the layout of a new version.
	planned(partitions int) (tables.Layout, error)
	// mirrored returns the captured table that a table mirrors, or "". Call planned first.
	mirrored(table string) string
	// sharedHeaders returns the headers that the sink reads from a [SharedLog]. nil means all.
	sharedHeaders() []waltz.Header
	// preview returns nil if the tables don't depend on the source.
	preview(ctx context.Context, log *waltz.Client) (*Sink, error)

	check(ctx context.Context, partitions int) error
	run(ctx context.Context, log applier.Log, o applier.Options, opened func(View)) error
	rebuild(ctx context.Context, connect func() (*waltz.Client, error), o applier.Options) (version int, err error)
	planBuild(ctx context.Context, connect func() (*waltz.Client, error), o BuildOptions, plan *BuildPlan) error
	verify(ctx context.Context, client *waltz.Client, o VerifyOptions, bytesMax int) ([]Verified, error)
	hold(p waltz.Partition) waltz.ID
	pause(ctx context.Context, paused bool) error
	dropAll(ctx context.Context) error
}

// Reasons why a captured sink refuses a method.
const (
	automatic   = "so it makes, promotes and drops its versions by itself: waltz sink rebuild copies the tables again"
	askSource   = "so its tables depend on the source's catalog: call Sink.Preview"
	noMigration = "so it creates its tables itself, again for each new copy: let its user create tables, and print them without --format goose"
)

// logSource is the [source] of a sink with rules. The file declares the tables, and the user manages the versions.
type logSource struct{ *spec }

func newLogSink(s *spec) *Sink { return &Sink{spec: s, source: logSource{s}} }

func (logSource) capture() captureConfig            { return captureConfig{} }
func (logSource) requireLog(string) error           { return nil }
func (logSource) requireTables(string) error        { return nil }
func (logSource) mirrored(string) string            { return "" }
func (logSource) hold(waltz.Partition) waltz.ID     { return 0 }
func (src logSource) sharedHeaders() []waltz.Header { return headersOf(src.rules) }

func (logSource) preview(context.Context, *waltz.Client) (*Sink, error) { return nil, nil }

func (src logSource) shown(ctx context.Context) (*spec, error) { return src.current(ctx) }

func (logSource) rebuild(context.Context, func() (*waltz.Client, error), applier.Options) (int, error) {
	return 0, errors.New("the sink's source is not captured: give the file a higher version, and run that")
}

func (src logSource) check(ctx context.Context, partitions int) error {
	missing, err := src.db.missingFile()
	if missing != "" && src.external() {
		return fmt.Errorf("SINK040 there is no database %s", missing)
	}
	if err != nil {
		return err
	}
	if missing != "" { // Run creates the file
		_, err := src.checkResults(ctx, nil, partitions)
		return err
	}
	s, err := src.current(ctx)
	if err != nil {
		return err
	}
	versions, err := s.db.versions(ctx)
	if err != nil {
		return err
	}
	if _, err := s.checkResults(ctx, versions, partitions); err != nil {
		return err
	}
	return s.db.withRegistry(func(r *registry.Registry) error {
		return viewhost.New(r, s.layout(r.Dialect, partitions)).Installer().Check(ctx)
	})
}

func (src logSource) run(ctx context.Context, log applier.Log, o applier.Options, opened func(View)) error {
	var s *spec
	err := src.db.whileDown(ctx, o.Logger, func() (err error) {
		s, err = src.current(ctx)
		return err
	})
	if err != nil {
		return err
	}

	if catalog, has := unshared(log).(contract.Log); has {
		entry := contract.Sink{Name: s.rules.Name, Fields: s.rules.Reads()}
		stop := parallel.Start(ctx, func(ctx context.Context) { publish.Run(ctx, catalog, entry, s.db.logger(o.Logger)) })
		defer stop()
	}

	return s.db.withRegistry(func(r *registry.Registry) error {
		runner := runner{opener{s, log, o}, r}
		err := runner.run(ctx, opened)
		if errors.Is(err, ErrReplaced) {
			runner.warnIfUndone(ctx)
		}
		return withRemedy(err)
	})
}

func (src logSource) pause(ctx context.Context, paused bool) error {
	s, err := src.current(ctx)
	if err != nil {
		return err
	}
	return s.db.withRegistry(func(r *registry.Registry) error { return r.Pause(ctx, s.rules.Name, s.rules.Version, paused) })
}

func (src logSource) dropAll(ctx context.Context) error {
	return src.db.patiently(ctx, func(r *registry.Registry) error { return r.DropAll(ctx, src.rules.Name) })
}
