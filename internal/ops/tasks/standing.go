package tasks

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/internal/servicestate/reaction/backlog"
	"github.com/waltz-log/waltz/waltz"
)

// Standing is what the log says about the reactions of a service. It omits those that the release has dropped.
type Standing struct {
	Partitions []waltz.Partition // of the service's database
	Restored   bool              // the reactions wait for their release after a restore
	Losses     []string          // the lost tails that nobody has accepted

	Reactions, Subscriptions []string
	Paused                   []string // by an operator
	// Rekeyed have switched to stable keys only since the log has gone back, as far as that is known. So the lost events
	// had other keys than they get when their requests are sent again.
	Rekeyed []string

	Timers []reaction.Lane // see [reaction.IsTimer]
	// Waiting has the lanes that the command resume has paused, each with the record of its pause.
	Waiting map[reaction.Lane]waltz.ID
}

// StandingOf reads the standing of a service, as far as its database has applied the log. Unlike [Set.Held], it needs
// the log, and so also finds a hold that no instance has recorded yet.
func (t *Set) StandingOf(ctx context.Context, c *waltz.Client, service string) (s Standing, _ error) {
	ctx, cancel := t.o.Limit(ctx)
	defer cancel()
	x, err := t.index(ctx, service)
	if err != nil {
		return s, err
	}

	ancestors, err := c.Ancestors(ctx)
	if err != nil {
		return s, err
	}
	movedFrom, restoredFrom := reaction.SplitMoves(ancestors)
	logIDs := append(movedFrom, c.LogID())

	hold, err := x.Hold(ctx, logIDs, x.Set()...)
	if err != nil {
		return s, err
	}
	losses, err := x.Losses(ctx)
	if err != nil {
		return s, err
	}

	var rekeyedByCut, rekeyedWhileHeld []string
	s.Waiting = map[reaction.Lane]waltz.ID{}
	releases := backlog.Releases(ctx, x, service)
	for _, p := range x.Set() {
		lanes, err := x.Lanes(ctx, p)
		if err != nil {
			return s, err
		}
		switches, err := x.Switches(ctx, p)
		if err != nil {
			return s, err
		}

		isGone := func(l reaction.Lane) bool { return l.Reaction == reaction.StableMarker || releases.Ignores(l.Reaction) }
		for _, l := range slices.DeleteFunc(lanes, isGone) {
			claim, err := backlog.CompleteClaim(ctx, c, x, l)
			if err != nil {
				return s, err
			}
			hold.Note(service, l, &claim, logIDs...)
			s.add(l, &claim, switches[l.Reaction])
			if len(restoredFrom) > 0 && claim.SwitchedAfter(restoredFrom[len(restoredFrom)-1].Cuts[p]) {
				rekeyedByCut = xslices.AppendNew(rekeyedByCut, l.Reaction)
			}
			if claim.SwitchedAfter(claim.Settled) {
				rekeyedWhileHeld = xslices.AppendNew(rekeyedWhileHeld, l.Reaction)
			}
		}
	}

	s.Partitions = x.Set()
	s.Restored = hold.Applies()
	s.Losses = losses.Open()

	// Only a restore records where the log has gone back. Otherwise, nothing is settled since a switch that came later.
	s.Rekeyed = rekeyedWhileHeld
	if s.Restored {
		s.Rekeyed = rekeyedByCut
	}
	return s, nil
}

func (s *Standing) add(l reaction.Lane, claim *reaction.Claim, last reaction.Switch) {
	s.Reactions = xslices.AppendNew(s.Reactions, l.Reaction)
	if claim.Subscribed() {
		s.Subscriptions = xslices.AppendNew(s.Subscriptions, l.Reaction)
	}
	if reaction.IsTimer(claim.Source, claim.FollowUp && claim.Pace.DelayMS > 0) {
		s.Timers = append(s.Timers, l)
	}

	if last.ForEffects {
		s.Waiting[l] = last.ID
	} else if last.Paused {
		s.Paused = xslices.AppendNew(s.Paused, l.Reaction)
	}
}

// CatchUp waits until a service's database has all transactions from before the call.
func (t *Set) CatchUp(ctx context.Context, c *waltz.Client, service string) error {
	const pollEvery = 50 * time.Millisecond
	if t.logs[service] != c.LogID() {
		return fmt.Errorf("the tables of %s don't follow the log %s: check the addresses, or after a restore start the service first", service, c.LogID())
	}
	limited, cancel := t.o.Limit(ctx)
	defer cancel()
	x, err := t.index(ctx, service)
	if err != nil {
		return err
	}

	for _, p := range x.Set() {
		end, err := c.HighWaterMark(limited, p)
		if err != nil {
			return err
		}

		for x.Mark(p) < end {
			if retry.Sleep(limited, pollEvery) != nil {
				return fmt.Errorf("the tables of %s lack transactions of partition %d, so its holds and tasks are not known: start an instance, and let it catch up", service, p)
			}
			if x, err = t.index(ctx, service); err != nil {
				return err
			}
		}
	}
	return nil
}
