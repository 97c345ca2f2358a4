package ownsql

import (
	"context"
	"fmt"
	"reflect"
	"slices"
	"sync/atomic"

	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/waltz"
)

// probe finds out whether a kind changes an entity that no kind names.
type probe struct {
	spent   atomic.Int32 // up to probeBudget
	changes atomic.Bool
}

// A probe ends after 4 dry runs that have succeeded, or after 16 that tell nothing.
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
func (c *Checker) checkChanges(ctx context.Context, d Decision, r *dryRuns) error {
	open, err := c.unnamedReads(d, r)
	if err != nil || len(open) == 0 {
		return err
	}
	if err := r.Lock(ctx); err != nil {
		return err
	}
	defer r.Unlock()
	if open, err = c.unnamedReads(d, r); err != nil || len(open) == 0 {
		return err
	}
	changed, err := c.changedBy(ctx, d, open)
	if err == nil && len(changed) > 0 { // somebody else may have changed it at that moment
		changed, err = c.changedBy(ctx, d, changed)
	}
	if err := c.dry.Interrupted(ctx, d.Put.Kind.Name, err); err != nil {
		return err
	}
	for i, u := range open {
		same := func(other *model.Use) bool { return other.Of.LockName == u.Of.LockName }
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
	_, err = c.unnamedReads(d, r)
	if err == nil {
		for _, u := range open {
			c.Logger.Once("unnamed entity", u.Of.Name(), "a decision reads an entity that no kind names in Changes: that is only right if no transaction changes it", "entity", u.Of.LockName)
		}
	}
	return err
}

func (r *dryRuns) probe(u *model.Use) *probe {
	p, has := r.probes.Load(u.Of.LockName)
	if !has {
		p, _ = r.probes.LoadOrStore(u.Of.LockName, new(probe))
	}
	return p.(*probe)
}

// unnamedReads returns the entities that no kind names, and that must still be probed. The error says that one is changed.
func (c *Checker) unnamedReads(d Decision, r *dryRuns) (open []*model.Use, _ error) {
	for i := range d.Reads {
		u := &d.Reads[i].Use
		if u.Of.Table != nil || len(c.Program.Subjects[u.Of.LockName]) > 0 || c.covered(d, u) {
			continue
		}
		switch p := r.probe(u); {
		case p.changes.Load():
			return nil, &forgottenError{kind: d.Put.Kind.Name, entity: string(u.Of.LockName)}
		case p.spent.Load() < probeBudget:
			open = append(open, u)
		}
	}
	return open, nil
}

// covered reports whether the lock of another entity with the same key may protect an entity. That only works without the memory.
func (c *Checker) covered(d Decision, u *model.Use) bool {
	return c.NoMemory && slices.ContainsFunc(d.Put.Entities, func(e model.Change) bool {
		return e.Key == u.Key && slices.ContainsFunc(d.Reads, func(r model.Read) bool { return r.Lock == e.Lock })
	})
}

// changedBy makes a dry run of the transaction, and returns those of some entities that it changes.
func (c *Checker) changedBy(ctx context.Context, d Decision, all []*model.Use) (changed []*model.Use, _ error) {
	err := c.dryRun(ctx, d, func(ctx context.Context, tx model.View, t waltz.Committed) (err error) {
		var values [3][]any // two from before, because a function may return another value each time
		for n := range values {
			if n == 2 {
				if err := c.Apply(ctx, tx, d.Put.Kind, t); err != nil {
					return err
				}
			}
			values[n] = make([]any, len(all))
			for i, u := range all {
				if values[n][i], err = u.Of.Entity.Load(ctx, tx, u.Key); err != nil {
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
