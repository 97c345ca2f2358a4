package service

import (
	"context"
	"fmt"
	"reflect"
	"slices"
	"sync/atomic"

	"github.com/waltz-log/waltz/waltz"
)

// probe finds out whether a kind changes an entity that no kind names.
type probe struct {
	spent   atomic.Int32 // up to probeBudget
	changes atomic.Bool
}

// A probe ends after 4 rehearsals that have succeeded, or after 16 that tell nothing.
const (
	probeBudget = 16
	probeCost   = 4
)

// forgottenError says that a kind changes an entity without saying so.
type forgottenError struct{ kind, entity string }

func (e *forgottenError) Error() string {
	return fmt.Sprintf("the kind %q changes the entity %q, and does not say so, so no lock protects decisions on it: add Changes for it to each kind that changes it", e.kind, e.entity)
}

// MissingLock tells the error from a decline, for waltztest.CheckLocks.
func (*forgottenError) MissingLock() {}

// checkChanges fails a decision that has read an entity which its transaction changes without saying so.
func (d *Decision) checkChanges(r *rehearsals) error {
	open, err := d.unnamedReads(r)
	if err != nil || len(open) == 0 {
		return err
	}
	if err := acquire(d.ctx, r.turn); err != nil {
		return err
	}
	defer func() { <-r.turn }()
	if open, err = d.unnamedReads(r); err != nil || len(open) == 0 {
		return err
	}
	changed, err := d.changedBy(open)
	if err == nil && len(changed) > 0 { // somebody else may have changed it at that moment
		changed, err = d.changedBy(changed)
	}
	if d.ctx.Err() != nil {
		return context.Cause(d.ctx)
	}
	for i, u := range open {
		same := func(other *use) bool { return other.of.name == u.of.name }
		switch p := r.probe(u); {
		case slices.ContainsFunc(open[:i], same):
		case slices.ContainsFunc(changed, same):
			p.changes.Store(true)
		case err != nil:
			p.spent.Add(1)
		default:
			p.spent.Add(probeCost)
		}
	}
	_, err = d.unnamedReads(r)
	if err == nil {
		for _, u := range open {
			d.s.warnOnce(warning{"unnamed entity", string(u.of.name)}, "a decision reads an entity that no kind names in Changes: that is only right if no transaction changes it", "entity", u.of.name)
		}
	}
	return err
}

func (r *rehearsals) probe(u *use) *probe {
	p, has := r.probes.Load(u.of.name)
	if !has {
		p, _ = r.probes.LoadOrStore(u.of.name, new(probe))
	}
	return p.(*probe)
}

// unnamedReads returns the entities that no kind names, and that must still be probed. The error says that one is changed.
func (d *Decision) unnamedReads(r *rehearsals) (open []*use, _ error) {
	for i := range d.reads {
		u := &d.reads[i].use
		if u.of.table != nil || len(d.s.events.subjects[u.of.name]) > 0 || d.covered(u) {
			continue
		}
		switch p := r.probe(u); {
		case p.changes.Load():
			return nil, &forgottenError{kind: d.put.kind.name, entity: string(u.of.name)}
		case p.spent.Load() < probeBudget:
			open = append(open, u)
		}
	}
	return open, nil
}

// covered reports whether the lock of another entity with the same key may protect an entity. That only works without the memory.
func (d *Decision) covered(u *use) bool {
	return d.s.memory == nil && slices.ContainsFunc(d.put.entities, func(c change) bool {
		return c.key == u.key && slices.ContainsFunc(d.reads, func(r read) bool { return r.lock == c.lock })
	})
}

// changedBy rehearses the transaction, and returns those of some entities that it changes.
func (d *Decision) changedBy(all []*use) (changed []*use, _ error) {
	err := d.rehearse(farAhead, func(ctx context.Context, tx View, c waltz.Committed) (err error) {
		var values [3][]any // two from before, because a function may return another value each time
		for n := range values {
			if n == 2 {
				if err := d.applyPut(ctx, tx, c); err != nil {
					return err
				}
			}
			values[n] = make([]any, len(all))
			for i, u := range all {
				if values[n][i], err = u.of.entity.loadText(ctx, tx, u.key); err != nil {
					return err
				}
			}
		}
		changed = nil
		for i, u := range all {
			if reflect.DeepEqual(values[0][i], values[1][i]) && !reflect.DeepEqual(values[1][i], values[2][i]) {
				changed = append(changed, u)
			}
		}
		return nil
	})
	return changed, err
}
