package reactor

import (
	"context"
	"errors"
	"time"

	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
)

// releaseMax limits the wait for the log when an instance stops. Without the claim, the next owner has to wait for the lease.
const releaseMax = 2 * time.Second

// noticeMax is how long a lane waits for attempts that it has canceled.
const noticeMax = time.Second

// end waits for the attempts that run, and keeps the lease for them. Then it gives the lane up. An effect with
// subjects keeps the lease only briefly, and no longer waits once resumes is true. ctx ends when the instance stops.
func (l *lane) end(ctx, cut context.Context, resumes func() bool) {
	tick := time.NewTicker(l.r.Lease / 8)
	defer tick.Stop()
	claim := func(owner string) {
		ctx, cancel := context.WithTimeout(cut, releaseMax)
		defer cancel()
		if errors.Is(l.claimFor(ctx, owner), ErrPaused) { // after any error, the lease runs out
			l.cancelBatch(l.claim.Number + 1)
		}
	}
	began := time.Now()
	for l.hear(); l.running > 0 && cut.Err() == nil && !parallel.Closed(l.r.outOfTime); l.hear() {
		l.stopping = ctx.Err() != nil
		unannounced := l.stopping && l.claim.Crashes.Takeovers != reaction.Excused
		leaves := l.Subjects != nil && !l.Anywhere && time.Since(began) >= l.r.Lease/4
		switch {
		case leaves && l.owned():
			claim("")
		case leaves && resumes():
			return
		case l.owned() && (unannounced || time.Since(l.heard) >= l.r.Lease/2):
			claim(l.r.name)
		}
		select {
		case <-l.inbox.wake:
		case <-tick.C:
		case <-l.r.outOfTime:
		case <-cut.Done():
		}
	}

	// The calls end before the last claim, so that the next owner can repeat them at once.
	if l.running > 0 {
		l.stopping = ctx.Err() != nil // the time may have run out before the loop began
		l.r.Logger.Info("the stop cancels running tasks, which another instance will repeat", "reaction", l.Name, "tasks", l.running)
		l.cancelAttempts()
		l.awaitCanceled()
	}

	for range 2 { // a claim whose answer was lost may have the next number
		outdated := l.claim.Owner == "" && len(l.claim.Draining) > len(l.draining) // it names calls that have ended
		if (l.owned() || !l.asked.IsZero() || outdated) && cut.Err() == nil {
			claim("")
		}
	}
}

// awaitCanceled waits for canceled attempts. One that does not notice can't be ended, and is left behind.
func (l *lane) awaitCanceled() {
	over := time.NewTimer(noticeMax)
	defer over.Stop()
	for ; l.running > 0; l.hear() {
		select {
		case <-l.inbox.wake:
		case <-over.C:
			return
		}
	}
}
