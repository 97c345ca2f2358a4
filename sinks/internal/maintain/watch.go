package maintain

import (
	"context"
	"time"

	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/sinks/internal/tables"
)

// look is what the database had at some moment.
type look struct {
	version tables.Version // see [tables.Registry.Glance]
	states  tables.ViewStates
}

const (
	// firstLook is the delay before the first look. A sink that ends sooner, as in a test, makes none.
	firstLook = 50 * time.Millisecond
	// remindEvery is how often the log says that the clock stands still.
	remindEvery = time.Minute
)

// watch advances the clock and looks at the views, until ctx ends. The applier reports a database
// that does not answer.
func (m *Maintainer) watch(ctx context.Context, r *tables.Registry, looks chan<- look) {
	var before tables.ViewStates
	var reminded time.Time
	for pause := firstLook; retry.Sleep(ctx, pause) == nil; {
		pause = lookEvery
		seen, err := m.look(ctx, r)
		if err != nil {
			continue
		}
		m.Seen.Store(&seen.states)
		seen.states.LogChanges(m.Log, &before)
		before = seen.states
		select {
		case looks <- seen:
		default:
		}
		if seen.states.Clock.IsZero() || !m.Frozen.IsZero() {
			continue
		}
		next, err := r.Tick(ctx, m.Layout, time.Time{})
		switch {
		case err == nil && next > 0:
			pause = min(pause, next)
		case err != nil && ctx.Err() == nil && !m.Transient(err) && time.Since(reminded) >= remindEvery:
			m.Log.Error("the clock of the materialized views can't advance", "clock", seen.states.Clock, "error", err)
			reminded = time.Now()
		}
	}
}

func (m *Maintainer) look(ctx context.Context, r *tables.Registry) (seen look, err error) {
	seen.version, err = r.Glance(ctx, m.Layout.Sink.Name, m.Layout.Sink.Version)
	if err != nil {
		return seen, err
	}
	seen.states, err = r.ViewStates(ctx, seen.version, m.Layout.Keeper)
	return seen, err
}
