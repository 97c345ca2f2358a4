package tasks

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/waltz"
)

// discardPage is how many tasks are discarded at a time.
const discardPage = 64

// Discard records the outcome "discarded" for some open tasks, and for those that [Set.Match] has found. Unlike a
// [Request], it needs no instance, and no later retry can overtake it. A task that has got another outcome
// meanwhile counts as asked, and not as done.
func (t *Set) Discard(ctx context.Context, c *waltz.Client, open []OpenTask, status func(line string)) (Result, error) {
	all := maps.Clone(t.matched)
	for _, o := range open {
		all[o.task] = true
	}
	lanes := map[reaction.Lane][]reaction.Task{}
	for task := range all {
		lanes[task.Lane] = append(lanes[task.Lane], task)
	}
	result := Result{Asked: len(all)}
	for l, tasks := range lanes {
		slices.SortFunc(tasks, func(a, b reaction.Task) int { return cmp.Compare(a.ID, b.ID) })
		for page := range slices.Chunk(tasks, discardPage) {
			status(fmt.Sprintf("%d of %d tasks are discarded", result.Done, result.Asked))
			done, err := t.discardPage(ctx, c, l, page)
			result.Done += done
			if err != nil {
				return result, fmt.Errorf("discard the tasks of %s in partition %d: %w; %d of %d tasks are discarded: "+
					"let an instance catch up if the database is behind, and repeat the command", l.Reaction, l.Partition, err, result.Done, result.Asked)
			}
		}
	}
	return result, nil
}

func (t *Set) discardPage(ctx context.Context, c *waltz.Client, l reaction.Lane, page []reaction.Task) (int, error) {
	ctx, cancel := t.o.Limit(ctx)
	defer cancel()
	x, err := t.index(ctx, t.ServiceOf(l))
	if err != nil {
		return 0, err
	}
	source, err := t.sourceOf(ctx, c, l)
	if err != nil {
		return 0, err
	}
	rounds := reaction.Rounds{}
	for _, task := range page {
		found, err := x.Rounds(ctx, l, reaction.Range{First: task.ID, Last: task.ID}, true)
		if err != nil {
			return 0, err
		}
		rounds[task] = found[task]
	}
	var done atomic.Int64
	var g errgroup.Group
	for task, round := range rounds {
		if round == reaction.Ended {
			continue
		}
		// A subscription's events must never become dead letters, which could be retried out of order.
		deadLetterFirst := round == 0 && !source.subscribed
		g.Go(func() error {
			discarded, err := discard(ctx, c, task, deadLetterFirst, x.Mark(l.Partition))
			if discarded {
				done.Add(1)
			}
			return err
		})
	}
	err = g.Wait()
	return int(done.Load()), err
}

// discard ends a task that had no outcome at the transaction seen. An open task is dead-lettered first, because
// owners of every release notice that. So the task does not run if the command is interrupted.
func discard(ctx context.Context, c *waltz.Client, task reaction.Task, deadLetterFirst bool, seen waltz.ID) (discarded bool, _ error) {
	if deadLetterFirst {
		if err := appendAbout(ctx, c, task, reaction.SetAside, task.AsideKey(0), seen); err != nil && !keyUsed(err) {
			return false, err
		}
	}
	err := appendAbout(ctx, c, task, reaction.Discarded, task.DoneKey(), seen)
	if keyUsed(err) {
		return false, nil
	}
	return err == nil, err
}

// keyUsed reports whether the append of a record has failed because another transaction has its idempotency key.
func keyUsed(err error) bool {
	_, is := errors.AsType[*waltz.LockConflictError](err)
	return is
}
