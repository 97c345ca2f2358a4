package reactor

import (
	"context"
	"maps"
	"sync/atomic"
	"time"

	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/waltz"
)

// BatchMax limits the events of a batch. A batch has more than batchBytesMax only if one event is that large.
const BatchMax, batchBytesMax = 500, 1 << 20

// delivery is the state of a subscription's lane.
type delivery struct {
	size      batchSize
	delivered waltz.ID // the last event that this instance has delivered, or None

	batch       atomic.Pointer[Attempt] // that runs, or nil
	yieldsUntil atomic.Int64            // after Reactor.began; no batch starts before
}

// turnIn returns how long a task of a subscription must wait. The running call counts even if an operator has
// discarded its task.
func (l *lane) turnIn(t *task) time.Duration {
	if l.running > 0 || t != l.first() {
		return forever
	}
	return max(0, time.Duration(l.yieldsUntil.Load())-time.Since(l.r.began))
}

// hasBatch reports whether the lane could deliver now. That comes before loading, which may search for long.
func (l *lane) hasBatch() bool {
	t := l.first()
	return l.Subscription != nil && l.owned() && t != nil && l.running == 0 && !t.again.After(l.r.backoffTime())
}

// beginBatch completes an attempt of a subscription.
func (l *lane) beginBatch(a *Attempt) {
	a.Following = l.following(a.task)
	a.ctx, a.cancel = context.WithCancel(a.ctx)
	l.batch.Store(a)
}

// cancelBatch cancels the running batch if it has begun before a claim, so that it does not overlap the next owner's.
func (l *lane) cancelBatch(claim int64) {
	if a := l.batch.Load(); a != nil && a.claim < claim {
		a.cancel()
	}
}

// following returns the events that go into one batch with the oldest task. Their tasks stay fresh.
func (l *lane) following(first *task) (all []waltz.Committed) {
	if l.trial.running != nil {
		return nil
	}

	bytes := first.cause.DataLen
	for e := first.element.Next(); e != nil && len(all)+1 < l.size.next; e = e.Next() {
		t := e.Value.(*task)
		if l.isRemoved(t) { // it is settled together with the next event of the batch
			continue
		}
		if bytes += t.cause.DataLen; bytes > batchBytesMax || l.mayBeSettled(t) || l.lacks(t) {
			break
		}
		t.tried = true
		all = append(all, t.cause)
	}
	return all
}

// batchEnded settles a batch that was delivered, and adapts the size of the next one.
func (l *lane) batchEnded(r result) {
	a := l.batch.Swap(nil)
	a.cancel()
	events := len(a.Following) + 1
	if !r.settled {
		l.size.failed()
		if a.timedOut {
			l.size.timedOut(events, a.took)
		}
		return
	}

	l.size.succeeded(events, a.took)
	l.delivered = r.through
	l.settleThrough(r.through)
}

// split ends an attempt whose batch has failed. It does not count, because no single event is known to be at fault.
func (a *Attempt) split(res *result, err error) {
	l := a.l
	l.failures.Add(1)
	res.attempts = a.Number - 1
	res.again = l.r.backoffTime().Add(WaitAfter(err))
	if l.splitWarning.due() {
		l.r.Logger.Warn("a batch of a subscription has failed, and is tried again in smaller parts", append(a.describe(err), "events", len(a.Following)+1)...)
	}
}

// reportHung tells operators of a call that does not return. A subscription keeps waiting for it, since
// another call could overtake it.
func (a *Attempt) reportHung(err error) {
	if a.l.Subscription == nil {
		a.end(Final(err))
		return
	}
	a.l.r.Logger.Error("a subscription is blocked: restart the instance", a.describe(err)...)
	a.store(&reaction.Failure{At: time.Now(), Attempts: a.l.Attempts, Error: err.Error() + ", and restart the instance"})
	parallel.Wake(a.l.r.tidy)
}

// yieldFor is how long an owner starts no batch when another instance needs a claim.
const yieldFor = 3 * time.Second

// recordKinds returns a claim with the release's kinds, which is c or a later one. Decisions wait for that, so an
// owner that lacks a kind learns of it before their events. The lane keeps its owner.
func (l *lane) recordKinds(ctx context.Context, c reaction.Claim) (_ reaction.Claim, err error) {
	recorded := func() bool { return maps.Equal(c.Kinds, l.Subscription.Next(c.Kinds)) }
	for err == nil && !recorded() {
		c.Number++
		c.Kinds = l.Subscription.Next(c.Kinds)
		if c, _, err = l.commit(ctx, c); err == nil && !recorded() { // a busy owner could win every claim
			l.signal(ctx, reaction.Yield, nil)
			c, err = l.lastClaim(ctx)
		}
	}
	return c, err
}

func (l *lane) lastClaim(ctx context.Context) (c reaction.Claim, _ error) {
	if err := l.catchUp(ctx); err != nil {
		return c, err
	}

	var id waltz.ID
	err := l.r.index(ctx, func(ctx context.Context, x *reaction.Index) (err error) {
		id, err = x.LastClaim(ctx, l.Lane)
		return err
	})
	if err != nil {
		return c, err
	}
	return l.fetchClaim(ctx, id)
}

// needsCheckpoint reports whether a subscription has finished a batch, or the past, since its last claim.
func (l *lane) needsCheckpoint() bool {
	return l.delivered > l.claim.Settled || l.claim.Filling() && l.settled() >= l.claim.Start
}

// hasDelivered reports whether the checkpoint of a subscription has passed a task.
func (p *partition) hasDelivered(t reaction.Task) bool {
	for _, l := range p.lanes {
		if l.Lane == t.Lane && l.Subscription != nil {
			return int64(t.ID) < l.unclaimed.Load()
		}
	}
	return false
}
