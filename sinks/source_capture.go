package sinks

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"math"

	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/sinks/internal/binding"
	"github.com/waltz-log/waltz/sinks/internal/captured"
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

func (*captureSource) sharedHeaders() []int32 { return []int32{} } // the sink has its own subscription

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
	return src.previewed.plannedLayout(1) // a capture is in one partition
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
	err = src.inStore(func(store *captured.Store, _ *registry.Registry) error {
		catalog, version, err := store.Shown(ctx, src.bind)
		if err == nil {
			shown, err = src.boundTo(catalog, version)
		}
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
