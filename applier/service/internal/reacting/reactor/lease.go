package reactor

import (
	"context"
	"errors"
	"math"
	"time"

	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/waltz"
)

// checkpointEvery is after how many transactions an owner records how far it is. That spares the next one to read them.
const checkpointEvery = 10_000

func (l *lane) owned() bool { return l.claim.Owner == l.r.name }

// standing is what the lease depends on.
type standing struct {
	now        time.Time
	quiet      time.Duration // since the last claim
	first      *task         // the oldest task; nil if there is none
	due        bool          // whether that is due
	oldest     *task         // the oldest task that nobody has asked for; nil if there is none
	overdue    time.Duration // for how long that has been due; negative until then
	unrecorded waltz.ID      // number of transactions that are settled since the last claim
}

func (l *lane) standing() standing {
	s := standing{now: time.Now(), first: l.first(), oldest: l.firstInOrder(), unrecorded: l.settled() - l.settledBy(&l.claim)}
	s.quiet = s.now.Sub(l.heard)
	if s.oldest != nil {
		s.overdue = l.overdue(s.oldest)
	}
	s.due = s.first != nil && (l.Delay == 0 || s.first.round > 0 || s.overdue >= 0)
	if s.due && s.first.seen.IsZero() {
		s.first.seen = s.now
	}
	return s
}

func (l *lane) planOwner(s *standing) (wait time.Duration, _ step) {
	wait = forever
	if s.due {
		late := max(s.now.Sub(s.first.seen), s.overdue) // a standby may have seen it long before
		wait = l.r.Lease/2 - min(late, s.quiet)
	}
	if s.unrecorded >= checkpointEvery || !l.trimmedAt.IsZero() {
		wait = min(wait, l.r.Lease/4-s.quiet)
	}
	if wait <= 0 || l.interrupted || l.needsCheckpoint() || l.checkpoint && s.unrecorded > 0 || l.trial.crashes != l.claim.Crashes {
		return 0, l.renew
	}
	if l.drained() {
		return 0, l.sweepDrained
	}
	if l.fresh != nil && l.mayBeSettled(l.fresh.Value.(*task)) {
		return 0, func(ctx context.Context) error { return l.sweep(ctx, l.checked) }
	}
	return wait, nil
}

// mayBeSettled reports whether a task must be looked up in the index before it starts.
func (l *lane) mayBeSettled(t *task) bool { return t.serial > l.checked && t.cause.ID <= l.foreign }

// standbyLease returns how long the lane's owner may be silent while a task is due.
func (l *lane) standbyLease() time.Duration {
	if ms := l.claim.Pace.LeaseMS; l.claim.Owner != "" && ms > 0 {
		return time.Duration(ms) * time.Millisecond
	}
	return l.r.Lease
}

func (l *lane) planStandby(s *standing) (time.Duration, step) {
	lease := l.standbyLease()
	ownerHadTime := l.claim.Owner == "" || s.now.Sub(l.trimmedAt) > max(lease, 2*time.Second)
	far := s.unrecorded >= 10*checkpointEvery || !l.trimmedAt.IsZero() && ownerHadTime // a new claim is overdue
	far = far || l.needsCheckpoint()
	switch {
	case l.claim.Owner == "" && (s.due || far), s.quiet >= lease && (far || s.due && s.now.Sub(s.first.seen) >= lease):
		return 0, func(ctx context.Context) error { return l.takeOver(ctx, far) }
	case s.due && min(s.now.Sub(l.swept), s.now.Sub(s.first.seen)) >= lease/4:
		return 0, func(ctx context.Context) error { return l.sweep(ctx, 0) }
	case s.due || far:
		return lease / 8, nil
	case s.first != nil:
		return min(-s.overdue, l.r.LookEvery), nil
	}
	return forever, nil
}

// takeOver claims the lane, unless it only seemed to be stuck because the view was behind.
func (l *lane) takeOver(ctx context.Context, anyway bool) error {
	stuck := l.first()
	err := l.catchUp(ctx)
	if err == nil {
		err = l.readSwitch(ctx)
	}
	if err != nil || l.paused() {
		return err
	}
	if err = l.sweep(ctx, 0); err != nil || !anyway && stuck != l.first() {
		return err
	}
	was := l.claim
	l.foreign = math.MaxInt64 // until it is known where the claim is
	if err = l.renew(ctx); err == nil && was.Owner != "" && l.owned() {
		l.r.Logger.Info("this instance takes over a reaction", "reaction", l.Name, "partition", l.Partition, "from", was.Owner, "owner", l.r.name, "its_tables_lag", was.Pace.Lagging)
	}
	return err
}

func (l *lane) renew(ctx context.Context) error { return l.claimFor(ctx, l.r.name) }

// claimFor tries to make the next claim, and adopts whichever has won.
func (l *lane) claimFor(ctx context.Context, owner string) error {
	if l.asked.IsZero() {
		l.asked = time.Now()
	}
	next := l.claim
	next.Number, next.Owner, next.Settled, next.Log = next.Number+1, owner, l.settled(), l.r.Log.LogID()
	next.By = l.r.Service
	next.Draining = l.drainingCalls(owner == "")
	switch {
	case owner == "", l.mayRelieve():
		next.Crashes = reaction.Crashes{}
	case l.stopping:
		next.Crashes = reaction.Crashes{Takeovers: reaction.Excused}
	case l.owned():
		next.Crashes = l.trial.crashes
	default:
		next.Crashes = l.crashesAtTakeover()
	}
	won, id, err := l.commit(ctx, next)
	if err == nil {
		l.foreign = min(l.foreign, id)
		l.interrupted = false
		l.adopt(won)
		l.allowForSlowClaims()
	}
	return err
}

// allowForSlowClaims leaves the owner some time to start attempts, if its claims take so long that
// each is due for renewal when it returns. A single slow claim is only repeated: the process may have
// been suspended, and have lost the lane meanwhile.
func (l *lane) allowForSlowClaims() {
	lease := l.r.Lease
	latest := time.Now().Add(lease/8 - lease/2) // an eighth of the lease is left until the next claim
	wasSlow := l.slow
	l.slow = l.owned() && l.heard.Before(latest)
	if !wasSlow || !l.slow {
		return
	}
	if l.slowWarning.due() {
		l.r.Logger.Warn("the log or the view is too slow for the lease of a reaction, so effects may run twice: raise ReactionLease",
			"reaction", l.Name, "partition", l.Partition, "lease", lease, "commit", time.Since(l.heard).Round(time.Millisecond))
	}
	l.heard = latest
}

// commit appends a claim. It returns the one that has its number.
func (l *lane) commit(ctx context.Context, c reaction.Claim) (reaction.Claim, waltz.ID, error) {
	c.FollowUp = l.Anywhere
	if c.Owner == "" || c.Owner == l.r.name { // the switch to stable keys leaves the lane to its owner
		c.Pace = reaction.Pace{DelayMS: l.Delay.Milliseconds(), LeaseMS: l.r.Lease.Milliseconds()}
	}
	if l.Subscription != nil {
		c.Pace.Attempts = l.Attempts
	}
	if l.maySwitchMessages(&c) && c.Stable != nil {
		c.StableMessages = &reaction.Stable{Here: true, Log: c.Stable.Log}
	}
	if c.Owner == l.r.name {
		if !l.owned() {
			l.noteProgress()
		}
		c.Pace.Lagging = l.lagging.Load()
		c.Pace.TimeoutMS = l.Timeout.Milliseconds()
		c.Pace.IdleMS = (time.Since(l.r.began) - time.Duration(l.progressed.Load())).Milliseconds()
	}
	record := &reaction.Record{Step: reaction.Claimed, Service: l.Service, Reaction: l.Name, Claim: &c}
	id, already, err := l.r.Host.Commit(ctx, l.Partition, l.ClaimKey(c.Number), record)
	if err == nil && already {
		c, err = l.fetchClaim(ctx, id)
	}
	return c.Placed(id), id, err
}

func (l *lane) noteProgress() { l.progressed.Store(int64(time.Since(l.r.began))) }

func (l *lane) fetchClaim(ctx context.Context, id waltz.ID) (reaction.Claim, error) {
	all, err := l.r.byNumber[l.Partition].fetchOld(ctx, id)
	if errors.Is(err, errArchive) && l.Subscription != nil { // requests must wait, because the release may add a kind
		all, err = l.r.records().Fetch(ctx, l.Partition, []waltz.ID{id})
	}
	if err != nil {
		return reaction.Claim{}, err
	}
	return l.ParseClaim(id, all[0].Key, all[0].Data)
}

// adopt takes a claim, unless it is known.
func (l *lane) adopt(c reaction.Claim) {
	if c.Number <= l.claim.Number {
		return
	}
	c = c.Completed(l.claim)
	wasOwned := l.owned()
	if !wasOwned {
		l.touched = touchedBefore(&c, &l.claim)
	}
	if !c.Pace.Lagging || c.Owner != l.claim.Owner {
		l.promptSince = time.Time{}
	}
	l.claim = c
	l.noteDraining(&c)
	l.checkpoint = false
	l.heard = time.Now()
	switch {
	case !l.owned():
		l.trouble.Reset()
		l.endTrial()
		l.dropGaps()
	case wasOwned:
		l.heard = l.asked
		parallel.Wake(l.renewed)
	default:
		l.heard = l.asked
		l.beginTrial()
		parallel.Wake(l.r.tidy) // the last owner may have left errors
	}
	l.asked = time.Time{}
	settled := l.settledBy(&c)
	l.settleThrough(settled)
	l.unclaimed.Store(int64(settled) + 1)
	l.read = max(l.read, settled)
}

// touchedBefore returns up to which cause other owners may have started tasks, when a claim takes a
// lane over. An owner knows every claim before the causes that follow it.
func touchedBefore(c, previous *reaction.Claim) waltz.ID {
	switch {
	case previous.Owner != "" || previous.Log != c.Log || previous.Number != c.Number-1:
		return c.ID
	case previous.Number == 0:
		return waltz.None
	}
	return previous.ID // the lane has had no owner since
}

// settledBy returns up to where a claim proves that all is settled.
func (l *lane) settledBy(c *reaction.Claim) waltz.ID {
	if l.Anywhere && c.Log != l.r.Log.LogID() {
		return max(c.Start, l.expired)
	}
	return c.Settled
}
