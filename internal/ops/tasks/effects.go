package tasks

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/internal/servicestate/reaction/backlog"
	"github.com/waltz-log/waltz/waltz"
)

// PauseForEffects pauses the lanes of timers in the name of the command resume. See [reaction.Switch].
func PauseForEffects(ctx context.Context, c *waltz.Client, timers []reaction.Lane) error {
	return switchLanes(ctx, c, timers, reaction.Paused, reaction.ForEffectsSuffix)
}

// Unpause lets some lanes run.
func Unpause(ctx context.Context, c *waltz.Client, lanes []reaction.Lane) error {
	return switchLanes(ctx, c, lanes, reaction.Resumed, "")
}

func switchLanes(ctx context.Context, c *waltz.Client, lanes []reaction.Lane, step reaction.Step, keySuffix string) error {
	partitions := map[reaction.Lane][]waltz.Partition{}
	for _, l := range lanes {
		whole := reaction.Lane{Service: l.Service, Reaction: l.Reaction}
		partitions[whole] = append(partitions[whole], l.Partition)
	}

	for l, all := range partitions {
		slices.Sort(all)
		record := &reaction.Record{Step: step, Service: l.Service, Reaction: l.Reaction}
		if err := appendToEach(ctx, c, slices.Compact(all), record, record.SwitchKey(time.Now())+keySuffix); err != nil {
			return err
		}
	}
	return nil
}

// EffectsWait waits for the tasks of a service that timers must not overtake: its effects, and its follow-ups without a
// delay. Subscriptions commit no events, so they don't count.
type EffectsWait struct {
	Service string
	Status  func(line string) // is told for which reaction the wait is
	// Declared, if not nil, has the reactions that count. Only a service's own database knows those that it has dropped.
	Declared []string

	counter backlog.Counter
}

// Await returns when the tasks that are due now have their outcomes. It fails if one of them needs an operator.
func (w *EffectsWait) Await(ctx context.Context, t *Set, c *waltz.Client) error {
	const pollEvery = 200 * time.Millisecond
	if err := t.CatchUp(ctx, c, w.Service); err != nil {
		return err
	}
	standing, err := t.StandingOf(ctx, c, w.Service)
	if err != nil {
		return err
	}
	if w.Declared != nil {
		standing.Reactions = w.Declared
	}
	atStart, err := t.index(ctx, w.Service)
	if err != nil {
		return err
	}

	// Live traffic opens further tasks all the time, so only the earlier ones count.
	began := time.Now()
	hasDueTask := func(l backlog.State) bool {
		delay := time.Duration(l.Claim.Pace.DelayMS) * time.Millisecond
		due := delay == 0 || l.OldestAt.Add(delay).Before(began)
		return standing.precedesTimers(l.Lane) && l.Open > 0 && l.Oldest <= atStart.Mark(l.Partition) && due
	}

	for {
		x, err := t.index(ctx, w.Service)
		if err != nil {
			return err
		}
		lanes, err := w.counter.Count(ctx, c, x)
		if err != nil {
			return err
		}

		i := slices.IndexFunc(lanes, hasDueTask)
		if i < 0 {
			return standing.checkDeadLetters(ctx, x)
		}
		name := w.Service + "/" + lanes[i].Reaction
		if slices.Contains(standing.Paused, lanes[i].Reaction) {
			return fmt.Errorf("%s has open tasks, and an operator has paused it", name)
		}
		if standing.Restored || len(standing.Losses) > 0 {
			return fmt.Errorf("%s has open tasks, and is still held: run resume for %s, and then here again", name, w.Service)
		}

		w.Status("waiting for the open tasks of " + name)
		if err := retry.Sleep(ctx, pollEvery); err != nil {
			return err
		}
	}
}

func (s *Standing) precedesTimers(l reaction.Lane) bool {
	return slices.Contains(s.Reactions, l.Reaction) && !slices.Contains(s.Subscriptions, l.Reaction) && !slices.Contains(s.Timers, l)
}

// checkDeadLetters returns an error if a task was dead-lettered while the timers were waiting for it. If the service
// has no timers, those of other services wait, and each dead letter counts.
func (s *Standing) checkDeadLetters(ctx context.Context, x *reaction.Index) error {
	pausedAt := map[waltz.Partition]waltz.ID{}
	for l, id := range s.Waiting {
		pausedAt[l.Partition] = id
	}

	var dead string
	err := x.EachAside(ctx, func(page []reaction.Aside) bool {
		for _, a := range page {
			if s.precedesTimers(a.Lane) && a.Record > pausedAt[a.Partition] {
				dead = a.Reaction
			}
		}
		return dead == ""
	})
	if err != nil || dead == "" {
		return err
	}
	return fmt.Errorf("%s/%s has a dead-lettered task, which you must retry or discard", x.Service(), dead)
}
