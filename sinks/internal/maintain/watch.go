package maintain

import (
	"context"
	"time"

	"github.com/waltz-log/waltz/internal/matview/fill"
	"github.com/waltz-log/waltz/internal/matview/upkeep"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/sinks/internal/registry"
	"github.com/waltz-log/waltz/sinks/internal/viewhost"
)

// look is the state of a version and its views that one poll has read.
type look struct {
	version registry.Version // see [registry.Registry.Glance]
	states  fill.States
}

// remindEvery is how often a sink logs that its clock stands still.
const remindEvery = time.Minute

// watcher polls the state of a version, and advances its clock.
type watcher struct {
	*Maintainer
	registry *registry.Registry
	before   fill.States // of the last poll
	reminded time.Time
	drift    upkeep.Drift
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
	w.Seen.Store(new(seen.states))
	seen.states.LogChanges(w.Log, &w.before)
	w.before = seen.states
	return seen, nil
}

func (w *watcher) tick(ctx context.Context, seen look) time.Duration {
	if seen.states.Clock.IsZero() || !w.Frozen.IsZero() {
		return 0
	}
	next, err := viewhost.New(w.registry, w.Layout).Tick(ctx, time.Time{})
	if err == nil {
		return next
	}
	if ctx.Err() == nil && !w.Transient(err) && time.Since(w.reminded) >= remindEvery {
		w.Log.Error("the clock of the materialized views can't advance", "clock", seen.states.Clock, "error", err)
		w.reminded = time.Now()
	}
	return 0
}
