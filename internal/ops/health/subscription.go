package health

import (
	"context"
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/internal/servicestate/reaction/backlog"
	"github.com/waltz-log/waltz/waltz"
)

// subscription is what only the lanes of a subscription tell.
type subscription struct {
	attemptsMax  int      // from so many failures of an event on, it needs an operator
	filled, past waltz.ID // transactions from before it existed: those that it has passed, and all
	outlivedLoss bool     // the log has lost events since it began
}

// noteSubscriptions reads the lanes of subscriptions.
func (t *tally) noteSubscriptions(ctx context.Context, lanes []backlog.State) error {
	lanes = slices.DeleteFunc(slices.Clone(lanes), func(l backlog.State) bool { return !l.Claim.Subscribed() })
	if len(lanes) == 0 {
		return nil
	}

	limited, cancel := context.WithTimeout(ctx, t.o.Timeout/10)
	defer cancel()
	ancestors, _ := t.o.Client.Ancestors(limited) // the log's own check reports metadata that is away
	_, ancestors = reaction.SplitMoves(ancestors)

	for _, l := range lanes {
		lastLoss, err := t.versions[0].LastLoss(ctx, l.Partition, t.o.Client.LogID())
		if err != nil {
			return err
		}
		if len(ancestors) > 0 {
			lastLoss = max(lastLoss, ancestors[len(ancestors)-1].Cuts[l.Partition])
		}

		r := t.reaction(l.Reaction)
		r.Subscription = true
		r.attemptsMax = max(r.attemptsMax, l.Claim.Pace.Attempts)
		r.outlivedLoss = r.outlivedLoss || l.Claim.Start < lastLoss
		r.past += l.Claim.Start + 1
		r.filled += min(l.Claim.Settled, l.Claim.Start) + 1
	}
	return nil
}

// judgeReceiver says what the receiver of a subscription lacks, or has too much.
func (r *Reaction) judgeReceiver() {
	const lost = "Its receiver may have events that the log has lost. To correct a copy such as an index, fill an empty one: " +
		"give the subscription a new name, and FromBeginning."
	if r.AwaitsRelease {
		r.add(Warn, lost, "")
	} else if r.outlivedLoss {
		r.add(Note, lost, "")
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
