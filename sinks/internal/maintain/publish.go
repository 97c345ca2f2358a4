package maintain

import (
	"context"
	"errors"
	"math"
	"time"

	"github.com/waltz-log/waltz/sinks/internal/registry"
	"github.com/waltz-log/waltz/sinks/internal/tables"
	"github.com/waltz-log/waltz/sinks/internal/viewhost"
	"github.com/waltz-log/waltz/waltz"
)

// baseline is what the registry has for a version at some moment.
type baseline struct {
	version   registry.Version
	published bool // readers see the SQL views of the file
	unfilled  bool // its materialized views wait until it has caught up
}

// Start publishes the SQL views of the file, if that can be done in a moment. Otherwise [Maintainer.Run]
// does it.
func (m *Maintainer) Start(ctx context.Context, r *registry.Registry) error {
	viewhost.New(r, m.Layout).RestoreIndexes(ctx)

	err := m.publish(ctx, r, viewhost.Options{Hurry: true})
	if errors.Is(err, viewhost.ErrLong) {
		m.Log.Info("materialized views are filled in the background; until then, readers see the earlier views")
	} else if !errors.Is(err, viewhost.ErrUnswept) && !m.Waits(err) {
		return err
	}
	m.pending = true
	return m.compare(ctx, r)
}

// Publish publishes the SQL views of the file, however long their fill takes.
func (m *Maintainer) Publish(ctx context.Context, r *registry.Registry) error {
	return m.publish(ctx, r, viewhost.Options{})
}

func (m *Maintainer) publish(ctx context.Context, r *registry.Registry, o viewhost.Options) error {
	var made baseline // a failover may lose the publication before it is read
	o.Published = func(at time.Time) { made = baseline{version: registry.Version{ShownAt: at}, published: true} }
	if err := viewhost.New(r, m.Layout).Refresh(ctx, o); err != nil {
		return err
	}
	awaited := m.pending
	m.pending = false
	m.known = made
	if err := m.compare(ctx, r); err != nil {
		return err
	}
	if awaited && m.known.version.Publishes(m.Layout) {
		m.Log.Info("readers see the SQL views of the file")
	}
	if m.Frozen.IsZero() {
		return nil
	}
	_, err := viewhost.New(r, m.Layout).Tick(ctx, m.Frozen)
	return err
}

// compare reads the registry again. Each publication has a later time than those before it. So an
// earlier time means that the database has gone back, as after a failover.
func (m *Maintainer) compare(ctx context.Context, r *registry.Registry) error {
	v, unfilled, err := r.FindUnfilled(ctx, m.Layout)
	if err != nil {
		return err
	}
	before := m.known
	m.known = baseline{version: v, published: v.Shown && v.Publishes(m.Layout), unfilled: unfilled}
	if !before.published || m.known.published || !v.ShownAt.Before(before.version.ShownAt) {
		return nil
	}
	m.pending = true
	if v.Shown {
		m.Log.Warn("the database has lost the last change of the SQL views, as after a failover: it is made again")
	} else {
		m.Log.Warn("the database has lost the promotion of this version, as after a failover: run waltz sink promote again", "version", v.Version)
	}
	return nil
}

// caughtUpLag is the number of transactions that a version may lack when its views are filled.
const caughtUpLag = 5000

// fillWhenCaughtUp fills the materialized views of a version that nobody reads yet. It waits until the
// tables are near the end of the log, or come no nearer.
func (m *Maintainer) fillWhenCaughtUp(ctx context.Context, r *registry.Registry, a tables.Applier) error {
	for before := waltz.ID(math.MaxInt64); ; {
		lag, err := m.catchUp(ctx, a)
		if err != nil {
			<-ctx.Done() // the applier ends for the same reason, and returns it
			return err
		}
		if lag <= caughtUpLag || lag >= before {
			break
		}
		before = lag
	}
	if m.Filling != nil {
		m.Filling.Store(true)
		defer m.Filling.Store(false)
	}
	return m.publish(ctx, r, viewhost.Options{Fill: true})
}

// catchUp waits for the present end of the log, and returns how many transactions were missing.
func (m *Maintainer) catchUp(ctx context.Context, a tables.Applier) (lag waltz.ID, err error) {
	for _, p := range a.Status() {
		end, err := m.Source.HighWaterMark(ctx, p.Partition)
		if err != nil {
			return 0, err
		}
		lag += end - p.HighWaterMark
		if err := a.WaitFor(ctx, p.Partition, end); err != nil {
			return 0, err
		}
	}
	return lag, nil
}
