package reactioncheck

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/waltz-log/waltz/applier/service/internal/deploying/findings"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/internal/servicestate/reaction/backlog"
	"github.com/waltz-log/waltz/waltz"
)

// Headers returns the kinds of the reaction's causes.
func (d *Declared) Headers() []waltz.Header {
	if d.Subscription != nil {
		return d.Subscription.Headers
	}
	return []waltz.Header{d.Header}
}

// mayContinue reports whether the reaction has the causes of another lane, or as a subscription, some of them.
func (d *Declared) mayContinue(other *reaction.Claim) bool {
	disjoint := d.Subscription != nil && len(d.Subscription.Lacks(other.Kinds)) == len(other.Kinds)
	return !disjoint && other.Fits(d.Name, d.Header, d.Source) == nil
}

// describeKinds tells how the kinds of a subscription change.
func (r *Release) describeKinds(ctx context.Context, d *Declared, in *Recorded) error {
	if d.Subscription == nil {
		return nil
	}
	claim, err := in.fetchClaim(ctx, in.lane(d.Name), in.latest)
	if err != nil {
		return err
	}
	name := func(h waltz.Header) string { return cmp.Or(r.KindName(h), fmt.Sprint(h)) }

	for _, h := range d.Subscription.Headers {
		if _, has := claim.Kinds[h]; !has {
			r.tell(findings.Change, d.Name, "also gets the kind %q %s, without its past. After a rollback, the subscription waits "+
				"at the first event of that kind for a release that has it, and loses nothing", name(h), r.beginning())
		}
	}
	for _, h := range slices.Sorted(maps.Keys(claim.Kinds)) {
		if slices.Contains(d.Subscription.Dropped, h) {
			r.tell(findings.Change, d.Name, "no longer gets the kind %q, including its events that still wait", name(h))
		} else if !slices.Contains(d.Subscription.Headers, h) {
			r.tell(findings.Warning, d.Name, "has the kind %q, and this release lacks it, so the subscription waits at the next event of that kind for a release that has it: "+
				"add the kind to Subscribe; or, to skip its events, add .Ignoring(%[1]q) to the subscription", name(h))
		}
	}
	return nil
}

// describeBeginning warns if FromBeginning was added to a subscription that has begun without it.
func (r *Release) describeBeginning(ctx context.Context, d *Declared, in *Recorded) {
	if d.Subscription == nil || !d.Subscription.FromBeginning {
		return
	}

	skipped, err := in.skippedPast(ctx, d.Name)
	if err != nil {
		r.tell(findings.Unchecked, d.Name, "may have begun without FromBeginning, which would then do nothing: %v", err)
	} else if skipped {
		r.tell(findings.Warning, d.Name, "has begun without FromBeginning, so adding it does nothing: "+
			"to deliver the past, give the subscription a new name, and add service.Ignore(%q); otherwise remove FromBeginning", d.Name)
	}
}

// firstClaimsWait limits the wait for first claims, which may be only in an archive.
const firstClaimsWait = 10 * time.Second

// skippedPast reports whether the first claims of a subscription show that it has left out earlier transactions.
func (r *Recorded) skippedPast(ctx context.Context, name string) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, firstClaimsWait)
	defer cancel()

	lane := r.lane(name)
	if _, isRecent := r.later[lane]; isRecent {
		first, err := r.fetchClaim(ctx, lane, r.later)
		return first.Settled != waltz.None, err
	}

	for _, lane.Partition = range r.Index.Set() {
		id, err := r.Index.Claim(ctx, lane, 0)
		if err != nil || id == waltz.None {
			return false, err
		}
		first, err := backlog.FetchClaim(ctx, backlog.Records(r.Log, r.Index), lane, id)
		if hadPast := first.Start != waltz.None; err != nil || hadPast {
			return first.Settled != waltz.None, err
		}
	}
	return false, nil
}
