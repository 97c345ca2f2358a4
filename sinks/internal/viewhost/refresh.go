package viewhost

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"time"

	"github.com/waltz-log/waltz/internal/matview/fill"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/sqlviews"
	"github.com/waltz-log/waltz/sinks/internal/registry"
)

// Refresh brings the SQL views of an installed version up to date with its file, and fills the materialized
// ones. They are not a part of its meaning. If readers see no version of the sink yet, they see this one
// afterwards. If another process is filling views, the error is a [fill.ErrBusy] or a [fill.ErrOvertaken].
// After a failover, it may also be sqlviews.ErrChanged.
func (h Host) Refresh(ctx context.Context, o Options) error {
	err := change{Host: h, options: o}.withFills(ctx, func(c change) error { return c.refreshOrClaim(ctx) })
	if o.Refill {
		return err
	}
	return h.unlessUpgrade(ctx, err)
}

func (c change) refreshOrClaim(ctx context.Context) error {
	all, err := c.registry.Versions(ctx)
	if err != nil {
		return err
	}
	v, err := registry.Pick(all, c.Sink.Name, c.Sink.Version, ": waltz sink rebuild makes it")
	if err != nil {
		return err
	}
	if c.Automatic && !v.Shown {
		return nil
	}
	c.Partitions = len(v.Start)
	if err := errors.Join(v.Fits(c.Layout), c.RefusalIn(ctx, c.registry.Catalog())); err != nil {
		return err
	}
	if c.External {
		return c.refreshExternal(ctx, all, v)
	}
	p, err := c.registry.Edit(ctx, all, c.Layout)
	if p == nil && err == nil && !c.outdated(all, v) { // most starts need no lock; an error may come from another process's publication
		return nil
	}
	if p == nil && err == nil && c.options.Hurry && v.Kept.Steps != 0 && v.HasViews(c.Layout) {
		return ErrUnswept
	}
	unasked := p != nil && p.Upkeep && !c.outdated(all, v) // the user may not even take the lock
	err = c.registry.Locked(ctx, func(ctx context.Context) (err error) {
		unasked, err = c.refresh(ctx)
		return err
	})
	if unasked && (registry.Refused(err) || errors.Is(err, sqlviews.ErrNeeded)) { // nobody has asked for a change, so this must not stop the sink
		c.registry.Log.Warn("the SQL views could not be renewed, and stay as they are", "sink", c.Sink.Name, "error", err)
		return nil
	}
	return err
}

func (c change) refreshExternal(ctx context.Context, all []registry.Version, v registry.Version) error {
	same := v.Publishes(c.Layout)
	if v.Shown && !same {
		c.registry.Log.Warn("the SQL views are not those of the file and of this release: waltz sink promote renews them", "sink", c.Sink.Name)
	}
	if !c.outdated(all, v) {
		return c.checkSteps(ctx)
	}
	if err := c.fill(ctx, v); err != nil || !same {
		return err
	}
	return c.prune(ctx, v)
}

// refresh does the work of Refresh. The caller holds the lock of the registry. unasked means that the file has
// not changed.
func (c change) refresh(ctx context.Context) (unasked bool, err error) {
	all, err := c.registry.Settled(ctx, c.Sink.Name)
	if err != nil {
		return false, err
	}
	if c.Automatic && registry.ShownOf(all, c.Sink.Name).Version != c.Sink.Version {
		return false, nil
	}
	p, err := c.registry.Edit(ctx, all, c.Layout)
	if err != nil {
		return false, err
	}
	v, _ := registry.Pick(all, c.Sink.Name, c.Sink.Version, "") // Edit has found it
	outdated := c.outdated(all, v)
	if p != nil {
		unasked, err = p.Upkeep && !outdated, p.Try(ctx, c.Layout)
	}
	if err == nil && outdated {
		err = c.fill(ctx, v)
	}
	switch shown := registry.ShownOf(all, c.Sink.Name); {
	case err != nil, p == nil:
	case shown.Version != 0 && shown.Version != c.Sink.Version:
		err = p.Postpone(ctx)
	default:
		err = c.publishFilled(ctx, p)
	}
	if err == nil && outdated {
		err = c.prune(ctx, v)
	}
	return unasked, err
}

// Promote makes readers see the version, with the SQL views of its file. It fills the materialized
// ones first, if nobody has. If one of them is broken, the error is a [*BrokenError], unless that is accepted.
func (h Host) Promote(ctx context.Context, acceptBroken bool, guards ...sqlviews.Guard) error {
	return change{Host: h}.withFills(ctx, func(c change) error { return c.promoteOrClaim(ctx, acceptBroken, guards) })
}

func (c change) promoteOrClaim(ctx context.Context, acceptBroken bool, guards []sqlviews.Guard) error {
	return c.registry.WithVersion(ctx, c.Sink.Name, c.Sink.Version, func(ctx context.Context, all []registry.Version, v registry.Version) error {
		c.Partitions = len(v.Start)
		if err := errors.Join(v.Fits(c.Layout), c.RefusalIn(ctx, c.registry.Catalog())); err != nil {
			return err
		}
		c.before = c.predecessor(all)
		p, err := c.registry.Plan(ctx, all, registry.VersionOf(c.Layout))
		if err == nil && c.Automatic {
			err = c.beforePromotion(ctx, all)
		}
		if err == nil {
			err = p.Try(ctx, c.Layout)
		}
		if err == nil {
			err = c.fill(ctx, v)
		}
		if err == nil && !v.Shown && !acceptBroken {
			err = unbroken(ctx, c.Layout, sqltable.Standard(c.registry.DB))
		}
		if err == nil {
			err = c.dropOldIndexes(ctx, v)
		}
		if err == nil {
			p.Within = c.Within
			p.Guards = append(p.Guards, guards...)
			err = c.publishFilled(ctx, p)
		}
		if err != nil {
			return err
		}
		return c.prune(ctx, v)
	})
}

// beforePromotion refuses a version that a later one has overtaken, and gives PostgreSQL statistics of its
// tables. Those that materialized views read get them during the fill.
func (c change) beforePromotion(ctx context.Context, all []registry.Version) error {
	if shown := registry.ShownOf(all, c.Sink.Name); shown.Version > c.Sink.Version {
		return fmt.Errorf("readers already see version %d of sink %s", shown.Version, c.Sink.Name)
	}
	if c.Dialect != sqldialect.PostgreSQL {
		return nil
	}
	var statements []string
	for _, v := range c.NewTables() {
		if plan := c.ViewPlan(); plan != nil {
			if _, read := plan.Reads[c.Table(v)]; read {
				continue
			}
		}
		statements = append(statements, "ANALYZE (SKIP_LOCKED) "+c.Dialect.Quote(c.Table(v)))
	}
	return c.registry.Transaction(ctx, func(tx *sql.Tx) error { return sqltable.ExecAll(ctx, sqltable.Standard(tx), statements...) })
}

// publishFilled publishes only while the batches keep all steps of the file.
func (c change) publishFilled(ctx context.Context, p *registry.Publication) error {
	if c.ViewPlan() != nil {
		guard, err := registry.SamePlan(ctx, sqltable.Standard(c.registry.DB), c.Layout)
		if err != nil {
			return err
		}
		stored, err := c.StoredPlan(ctx, sqltable.Standard(c.registry.DB))
		if err != nil {
			return err
		}
		if len(c.filler(registry.Version{}).Stale(stored, nil)) > 0 {
			return fill.ErrOvertaken
		}
		p.Guards = append(p.Guards, guard)
	}
	err := p.Publish(ctx)
	if err == nil && c.options.Published != nil {
		c.options.Published(time.UnixMilli(p.At))
	}
	return err
}
