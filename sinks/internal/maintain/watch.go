package maintain

import (
	"context"
	"maps"
	"time"

	"github.com/waltz-log/waltz/internal/matview/fill"
	"github.com/waltz-log/waltz/internal/matview/upkeep"
	"github.com/waltz-log/waltz/internal/sql/plain"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/sinks/internal/registry"
	"github.com/waltz-log/waltz/sinks/internal/viewhost"
)

// look is the state of a version and its views that one poll has read.
type look struct {
	version registry.Version // see [registry.Registry.Glance]
	states  fill.States
}

// watcher polls the state of a version, and advances its clock.
type watcher struct {
	*Maintainer
	registry *registry.Registry
	before   fill.States // of the last poll
	ticks    *fill.Chore
	drift    upkeep.Drift
	guarded  []plain.View
	warnedAt time.Time // of the publication
}

// poll logs no error, because the applier reports a database that does not answer.
func (w *watcher) poll(ctx context.Context) (seen look, err error) {
	seen.version, err = w.registry.Glance(ctx, w.Layout.Sink.Name, w.Layout.Sink.Version)
	if err != nil {
		return seen, err
	}
	seen.states, err = viewhost.States(ctx, w.registry, seen.version, w.Layout.Keeper)
	if err != nil {
		return seen, err
	}
	w.drift.Check(ctx, sqltable.Standard(w.registry.DB))
	told := seen.states // it also has the broken views that need no repair
	told.Broken, err = viewhost.Unstorable(ctx, sqltable.Standard(w.registry.DB), w.guarded, false)
	if err != nil {
		return seen, err
	}
	maps.Copy(told.Broken, seen.states.Broken)
	w.Seen.Store(&told)
	told.LogChanges(w.Log, &w.before)
	w.before = told
	w.warnOfExposures(ctx, seen.version)
	return seen, nil
}

// warnOfExposures logs who can get around row security, once for each publication.
func (w *watcher) warnOfExposures(ctx context.Context, v registry.Version) {
	if v.ShownAt.Equal(w.warnedAt) {
		return
	}
	warnings, err := viewhost.New(w.registry, w.Layout).Exposures(ctx)
	if err == nil {
		w.warnedAt = v.ShownAt
	}
	for _, text := range warnings {
		w.Log.Warn(text)
	}
}

func (w *watcher) tick(ctx context.Context, seen look) (next time.Duration) {
	if seen.states.Clock.IsZero() || !w.Frozen.IsZero() {
		return 0
	}
	w.ticks.Try(ctx, func() (err error) {
		next, err = viewhost.New(w.registry, w.Layout).Tick(ctx, time.Time{})
		return w.reportable(err)
	})
	return next
}
