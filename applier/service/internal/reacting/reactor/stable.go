package reactor

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"sync"

	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/waltz"
)

// lineage remembers the log's ancestors.
type lineage struct {
	mu        sync.Mutex
	known     bool
	ancestors []waltz.Ancestor
}

func (r *Reactor) ancestors(ctx context.Context) ([]waltz.Ancestor, error) {
	l := &r.lineage
	l.mu.Lock()
	all, known := l.ancestors, l.known
	l.mu.Unlock()
	if known {
		return all, nil
	}
	all, err := r.Log.Ancestors(ctx)
	if err != nil {
		return nil, err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.ancestors = all
	l.known = true
	return all, nil
}

// PrepareStableKeys learns what a switch to stable keys needs of the log's metadata. Decisions wait for
// that switch, so a release calls this before it takes over.
func (r *Reactor) PrepareStableKeys(ctx context.Context) error {
	_, err := r.switchToStable(ctx)
	return err
}

// switchToStable returns the switch for a lane's claim.
func (r *Reactor) switchToStable(ctx context.Context) (*reaction.Stable, error) {
	ancestors, err := r.ancestors(ctx)
	if err != nil {
		return nil, err
	}
	s := &reaction.Stable{Here: true, Log: r.Log.LogID()}
	if len(ancestors) > 0 {
		s.Log = ancestors[0].LogID
	}
	return s, nil
}

// stabilize returns a claim with stable keys, which is c or a later one. The lane keeps its owner.
func (l *lane) stabilize(ctx context.Context, c reaction.Claim) (reaction.Claim, error) {
	for c.Stable == nil || l.maySwitchMessages(&c) {
		next := c
		next.Number++
		stable, err := l.r.switchToStable(ctx)
		if err != nil {
			return c, err
		}
		next.Stable = cmp.Or(c.Stable, stable)
		if c, _, err = l.commit(ctx, next); err != nil {
			return c, err
		}
	}
	return c, nil
}

// maySwitchMessages reports whether a subscription lacks stable keys, and no other instance can be delivering it.
func (l *lane) maySwitchMessages(c *reaction.Claim) bool {
	nobodyElse := c.Owner == "" || c.Owner == l.r.name || c.Log != l.r.Log.LogID()
	return l.Subscription != nil && c.StableMessages == nil && nobodyElse
}

// complete reads the claims before a partial one, until it has the lane's state.
func (l *lane) complete(ctx context.Context, c reaction.Claim) (reaction.Claim, error) {
	for number := c.Number - 1; c.Partial() && number >= 0; number-- {
		id := waltz.None
		err := l.r.index(ctx, func(ctx context.Context, x *reaction.Index) (err error) {
			id, err = x.Claim(ctx, l.Lane, number)
			return err
		})
		if err != nil {
			return c, err
		}
		earlier, err := l.fetchClaim(ctx, id)
		if err != nil {
			return c, err
		}
		c = c.Completed(earlier)
	}
	return c, nil
}

// chainMax limits the reads for one identity. A longer chain counts as one without a beginning.
const chainMax = 1000

// Identity names a task by what survives a restore.
type Identity struct {
	Sum [sha256.Size]byte
	// Changed means that the task had another identity before the last restore, which has kept its
	// cause and lost the cause of that.
	Changed bool
}

// HasIdentity reports whether a transaction is after the lane's switch to stable keys.
func (a *Attempt) HasIdentity(id waltz.ID) bool { return a.stable != nil && id > a.stable.After }

// Identity follows the chain of reactions back to the transaction that has begun it. It hashes the
// log's family, the names of the reactions, and the idempotency key of that transaction, or without
// one its position. It waits while the log is unavailable. It needs [Attempt.HasIdentity].
func (a *Attempt) Identity(ctx context.Context) (id Identity, err error) {
	r := a.l.r
	err = r.Persist(ctx, "read the causes of "+a.Reaction, func(ctx context.Context) error {
		var broken bool
		var err error
		id.Sum, broken, err = a.hashChain(ctx, a.stable.Log, &a.Cause)
		if errors.Is(err, waltz.ErrCorrupt) {
			return Final(err)
		}
		if err != nil || !broken {
			return err
		}
		ancestors, err := r.ancestors(ctx)
		_, ancestors = reaction.SplitMoves(ancestors)
		id.Changed = len(ancestors) > 0 && a.ID <= ancestors[len(ancestors)-1].Cuts[a.Partition]
		return err
	})
	return id, err
}

// IdentityOf returns the sum of the identity for any event of a subscription's batch. It also works before the switch to stable keys.
func (a *Attempt) IdentityOf(ctx context.Context, event *waltz.Committed) (sum [sha256.Size]byte, err error) {
	family := a.stable
	if family == nil {
		if family, err = a.l.r.switchToStable(ctx); err != nil {
			return sum, err
		}
	}
	sum, _, err = a.hashChain(ctx, family.Log, event)
	return sum, err
}

// hashChain computes an identity. It must never change, because providers keep the keys. broken says
// that a cause of the chain is not in the log.
func (a *Attempt) hashChain(ctx context.Context, family string, first *waltz.Committed) (sum [sha256.Size]byte, broken bool, _ error) {
	own := fmt.Appendf(nil, "%q %q %q", family, a.Service, a.Reaction)
	text := own
	c := first
	for range chainMax {
		task, isOutcome := reaction.TaskOf(c.Key)
		if !isOutcome && c.Key != "" {
			return sha256.Sum256(fmt.Appendf(text, " key %d %q", c.Partition, c.Key)), false, nil
		}
		if !isOutcome {
			return hashPosition(text, c), false, nil
		}
		cause, err := a.l.r.causeOf(ctx, task)
		if err != nil {
			return sum, false, err
		}
		if cause == nil {
			return hashPosition(text, c), true, nil
		}
		text = fmt.Appendf(text, " %q %q", task.Service, task.Reaction)
		c = cause
	}
	return hashPosition(own, first), false, nil
}

func hashPosition(text []byte, c *waltz.Committed) [sha256.Size]byte {
	return sha256.Sum256(fmt.Appendf(text, " at %d %d %d %d", c.Partition, int64(c.ID), int64(c.Stamp), c.Time.UnixMicro()))
}

// causeOf returns the cause of a task, or nil if the log does not have it.
func (r *Reactor) causeOf(ctx context.Context, t reaction.Task) (*waltz.Committed, error) {
	if int(t.Partition) >= len(r.byNumber) {
		return nil, nil
	}
	if p := r.byNumber[t.Partition]; p == nil || !p.clock.has(t.ID) {
		end, err := r.Log.HighWaterMark(ctx, t.Partition)
		if err != nil || end < t.ID {
			return nil, err
		}
	}
	all, err := r.Log.Fetch(ctx, t.Partition, []waltz.ID{t.ID})
	if errors.Is(err, waltz.ErrTrimmed) { // it lies in a hole
		return nil, nil
	}
	if err != nil || all[0].Stamp != t.Stamp {
		return nil, err
	}
	return &all[0], nil
}
