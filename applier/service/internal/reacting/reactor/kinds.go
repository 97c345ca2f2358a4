package reactor

import (
	"context"
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/waltz"
)

// Another release may have given a subscription a kind that this release lacks. The events of that kind are tasks
// here, too, so no batch and no checkpoint can pass one. When such a task is the oldest, the instance gives the lane up.

// watchKinds adds the kinds of a claim to the lane's causes, and reports whether one was new. Only the partition calls it.
func (l *lane) watchKinds(kinds reaction.Kinds) bool {
	wider, grown := l.causes.Load().With(kinds)
	l.causes.Store(&wider)
	return grown
}

// watchKinds reports whether a claim in a batch adds a kind to a subscription. The batch then lacks the events of that kind.
func (p *partition) watchKinds(b *waltz.Batch) (grown bool) {
	for i := range b.Transactions {
		c := &b.Transactions[i]
		named, isClaim := reaction.LaneOf(c.Key, p.number)
		for _, l := range p.lanes {
			if !isClaim || l.Lane != named || l.Subscription == nil {
				continue
			}
			if claim, err := l.ParseClaim(c.ID, c.Key, c.Data); err == nil && l.watchKinds(claim.Kinds) {
				grown = true
			}
		}
	}
	return grown
}

// lacks reports whether a task is an event of a kind that this release's subscription lacks.
func (l *lane) lacks(t *task) bool {
	return l.Subscription != nil && !slices.Contains(l.Subscription.Headers, t.cause.Header)
}

// isRemoved reports whether a task has a lacked kind that nobody wants any more. The lane must have heard all claims
// that precede the task.
func (l *lane) isRemoved(t *task) bool { return l.lacks(t) && !l.Causes(&l.claim).Has(&t.cause) }

// blockedByKind reports whether only another release can run the oldest task.
func (l *lane) blockedByKind() bool { return l.first() != nil && l.lacks(l.first()) }

// skipRemovedKinds settles the oldest tasks while their kinds are removed.
func (l *lane) skipRemovedKinds() {
	for l.first() != nil && l.isRemoved(l.first()) {
		l.settle(l.first())
	}
}

// awaitKinds leaves the lane to other instances while it is blocked by a kind, or until ctx ends.
func (l *lane) awaitKinds(ctx context.Context) {
	for checked := false; l.blockedByKind() && ctx.Err() == nil; l.skipRemovedKinds() {
		if !checked || l.operated > 0 { // an operator may have discarded the event
			checked = true
			_ = l.r.Persist(ctx, fmt.Sprintf("run %s in partition %d", l.Name, l.Partition), l.followOperator) // it fails only when ctx has ended
			continue
		}

		if l.kindsWarning.due() {
			l.r.Logger.Warn("a subscription has reached an event of a kind that this release lacks, so it waits for a release that has it: plan has the remedy",
				"reaction", l.Name, "partition", l.Partition, "transaction_id", l.first().cause.ID)
		}
		select {
		case <-l.inbox.wake:
		case <-ctx.Done():
		}
		l.hear()
	}
}
