package tables

import (
	"context"
	"errors"
	"slices"

	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/sqlviews"
)

// Refresh brings the SQL views of an installed version up to date with its file, and fills the materialized
// ones. They are not a part of its meaning. If readers see no version of the sink yet, they see this one
// afterwards. If another process is filling views, the error is a [fill.ErrBusy] or a [fill.ErrOvertaken].
// After a failover, it may also be sqlviews.ErrChanged.
func (r *Registry) Refresh(ctx context.Context, l Layout) error {
	err := withFills(ctx, l, func(l Layout) error { return r.refreshOrClaim(ctx, l) })
	return r.unlessUpgrade(ctx, l, err)
}

func (r *Registry) refreshOrClaim(ctx context.Context, l Layout) error {
	all, err := r.Versions(ctx)
	if err != nil {
		return err
	}
	v, err := pick(all, l.Sink.Name, l.Sink.Version, ": waltz sink rebuild makes it")
	if err != nil {
		return err
	}
	if l.Automatic && !v.Shown {
		return nil
	}
	l.Partitions = len(v.Start)
	if err := errors.Join(v.Fits(l), r.refusal(ctx, l)); err != nil {
		return err
	}
	if l.External {
		return r.refreshExternal(ctx, l, all, v)
	}
	p, err := r.edit(ctx, all, l)
	if p == nil && err == nil && !l.outdated(all, v) { // most starts need no lock; an error may come from another process's publication
		return nil
	}
	unasked := p != nil && p.upkeep && !l.outdated(all, v) // the user may not even take the lock
	err = r.locked(ctx, func(ctx context.Context) (err error) {
		unasked, err = r.refresh(ctx, l)
		return err
	})
	if unasked && (refused(err) || errors.Is(err, sqlviews.ErrNeeded)) { // nobody has asked for a change, so this must not stop the sink
		r.log.Warn("the SQL views could not be renewed, and stay as they are", "sink", l.Sink.Name, "error", err)
		return nil
	}
	return err
}

func (r *Registry) refreshExternal(ctx context.Context, l Layout, all []Version, v Version) error {
	same := slices.Equal(v.show, l.Show())
	if v.Shown && !same {
		r.log.Warn("the SQL views are not those of the file and of this release: waltz sink promote renews them", "sink", l.Sink.Name)
	}
	if !l.outdated(all, v) {
		return r.checkSteps(ctx, l)
	}
	if err := r.fill(ctx, l, v); err != nil || !same {
		return err
	}
	return r.prune(ctx, l, v)
}

// refresh does the work of Refresh. The caller holds the lock of the registry. unasked means that the file has
// not changed.
func (r *Registry) refresh(ctx context.Context, l Layout) (unasked bool, err error) {
	all, err := r.settled(ctx, l.Sink.Name)
	if err != nil {
		return false, err
	}
	if l.Automatic && shownOf(all, l.Sink.Name).Version != l.Sink.Version {
		return false, nil
	}
	p, err := r.edit(ctx, all, l)
	if err != nil {
		return false, err
	}
	v, _ := pick(all, l.Sink.Name, l.Sink.Version, "") // edit has found it
	outdated := l.outdated(all, v)
	if p != nil {
		unasked, err = p.upkeep && !outdated, r.tryChanges(ctx, l, p)
	}
	if err == nil && outdated {
		err = r.fill(ctx, l, v)
	}
	switch shown := shownOf(all, l.Sink.Name); {
	case err != nil, p == nil:
	case shown.Version != 0 && shown.Version != l.Sink.Version:
		err = sqlviews.Execute(ctx, r.DB, []string{r.storeShow(p.to.Sink, p.to.Version, p.to.show)})
	default:
		err = r.publishFilled(ctx, l, p)
	}
	if err == nil && outdated {
		err = r.prune(ctx, l, v)
	}
	return unasked, err
}

// edit returns the publication of a layout's version, or nil if Refresh has nothing to do.
func (r *Registry) edit(ctx context.Context, all []Version, l Layout) (*publication, error) {
	v, err := pick(all, l.Sink.Name, l.Sink.Version, "")
	if err != nil {
		return nil, err
	}
	shown, same := shownOf(all, v.Sink), slices.Equal(v.show, l.Show())
	if same && !v.Shown && shown.Version != 0 {
		return nil, nil
	}
	p, err := r.plan(ctx, all, l.version())
	if err != nil || same && v.Shown && !v.unfinished && len(p.Stale) == 0 {
		return nil, err
	}
	p.Force = l.Untried
	return p, nil
}

// Promote makes readers see the version of a layout, with the SQL views of its file. It fills the materialized
// ones first, if nobody has. If one of them is broken, the error is a [*BrokenError], unless that is accepted.
func (r *Registry) Promote(ctx context.Context, l Layout, acceptBroken bool) error {
	return withFills(ctx, l, func(l Layout) error { return r.promoteOrClaim(ctx, l, acceptBroken) })
}

func (r *Registry) promoteOrClaim(ctx context.Context, l Layout, acceptBroken bool) error {
	return r.withVersion(ctx, l.Sink.Name, l.Sink.Version, func(ctx context.Context, all []Version, v Version) error {
		l.Partitions = len(v.Start)
		if err := errors.Join(v.Fits(l), r.refusal(ctx, l)); err != nil {
			return err
		}
		p, err := r.plan(ctx, all, l.version())
		if err == nil && l.Automatic {
			err = r.beforePromotion(ctx, l, all)
		}
		if err == nil {
			err = r.tryLayout(ctx, l, p, r.toTry(ctx, p))
		}
		if err == nil {
			err = r.fill(ctx, l, v)
		}
		if err == nil && !v.Shown && !acceptBroken {
			err = l.unbroken(ctx, sqltable.Standard(r.DB))
		}
		if err == nil {
			p.Guards = append(p.Guards, l.Guards...)
			err = r.publishFilled(ctx, l, p)
		}
		if err != nil {
			return err
		}
		return r.prune(ctx, l, v)
	})
}

// Show makes readers see a version, with the SQL views that it had last.
func (r *Registry) Show(ctx context.Context, sink string, version int) error {
	return r.withVersion(ctx, sink, version, func(ctx context.Context, all []Version, v Version) error {
		p, err := r.plan(ctx, all, v)
		if err != nil {
			return err
		}
		if err := r.try(ctx, nil, p, r.toTry(ctx, p)); err != nil {
			return err
		}
		return r.publish(ctx, p)
	})
}

// withVersion calls do with a version, while no other process changes a sink.
func (r *Registry) withVersion(ctx context.Context, sink string, version int, do func(ctx context.Context, all []Version, v Version) error) error {
	return r.locked(ctx, func(ctx context.Context) error {
		all, err := r.settled(ctx, sink)
		if err != nil {
			return err
		}
		v, err := pick(all, sink, version, "")
		if err != nil {
			return err
		}
		return do(ctx, all, v)
	})
}
