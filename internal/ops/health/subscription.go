package health

import (
	"fmt"

	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/internal/servicestate/reaction/backlog"
	"github.com/waltz-log/waltz/waltz"
)

// subscription is what only the lanes of a subscription tell.
type subscription struct {
	attemptsMax  int      // from so many failures of an event on, it needs an operator
	filled, past waltz.ID // transactions from before it existed: those that it has passed, and all
}

// noteSubscriptions reads the lanes of subscriptions.
func (t *tally) noteSubscriptions(lanes []backlog.State) {
	for _, l := range lanes {
		if !l.Claim.Subscribed() {
			continue
		}

		r := t.reaction(l.Reaction)
		r.Subscription = true
		r.attemptsMax = max(r.attemptsMax, l.Claim.Pace.Attempts)
		r.past += l.Claim.Start + 1
		r.filled += min(l.Claim.Settled, l.Claim.Start) + 1
	}
}

// judgeReceiver says what the receiver of a subscription lacks, or has too much.
func (r *Reaction) judgeReceiver() {
	if r.AwaitsRelease {
		r.add(Warn, reaction.ReceiverWarning, "")
		r.Findings[len(r.Findings)-1].afterSetback = true
	}
	if r.filled < r.past {
		r.add(Note, fmt.Sprintf("It is delivering the past, and has passed %d of %d transactions.", r.filled, r.past), "")
	}
}

// addBlocked names the event at which a subscription waits.
func (r *Reaction) addBlocked(o *Options, lastError string) {
	level := Note
	if r.attempts >= r.attemptsMax {
		level = Bad
	} else if r.lasts {
		level = Warn
	}

	const text = "It is blocked in %s, last at the event %d:%d, until the cause is removed.%s Repair the receiver or the function. Only if the receiver must never get that event:"
	command := fmt.Sprintf("waltz reaction discard %s %s %s --partition %d --id %d --open", r.db, o.LogFlags, r.selection(), r.Last.Partition, r.Last.ID)
	r.add(level, fmt.Sprintf(text, counted(r.Failing, "partition"), r.Last.Partition, r.Last.ID, lastError), command)
}
