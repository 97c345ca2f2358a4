package backlog

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/waltz-log/waltz/internal/servicestate/reaction"
)

// Failing sums up the tasks of a reaction that have failed, and will be tried again.
type Failing struct {
	Tasks   int
	Last    reaction.Task // the one with the latest stored failure
	Failure reaction.Failure
	stored  []reaction.Failed
}

// Lasts reports whether the failures need an operator: a task has failed four times, or three failures have had no
// success for ten seconds. A task's later failures are not always stored, so its attempts alone would not do.
func (f Failing) Lasts(now time.Time) bool {
	const failuresMin, lastsMin = 3, 10 * time.Second

	failures := 0
	for _, task := range f.stored {
		if task.Attempts > failuresMin || now.Sub(task.At) >= lastsMin {
			failures += task.Attempts
		}
	}
	return failures >= failuresMin
}

// FindFailing returns the failing tasks that keep accepts, for each reaction that has some, in the order
// of the names. versions are the databases of one service, that with the most transactions first. An
// error is stored only in the database of the instance that has had it.
func FindFailing(ctx context.Context, versions []*reaction.Index, keep func(reaction.Task) bool) ([]Failing, error) {
	byName := map[string]*Failing{}
	storedIn := map[string]*reaction.Index{}
	counted := map[reaction.Task]bool{}
	for i, x := range versions {
		stored, err := x.Failed(ctx)
		var failed []reaction.Timed
		byTask := map[reaction.Task]reaction.Failed{}
		for _, f := range stored {
			if !f.Done && keep(f.Task) {
				failed = append(failed, f.Timed)
				byTask[f.Task] = f
			}
		}
		if err == nil && i > 0 {
			failed, err = versions[0].StillOpen(ctx, failed)
		}
		if err != nil {
			return nil, err
		}
		for _, f := range failed {
			sum := byName[f.Reaction]
			if sum == nil {
				sum = &Failing{}
				byName[f.Reaction] = sum
			}
			sum.stored = append(sum.stored, byTask[f.Task])
			if !counted[f.Task] {
				counted[f.Task] = true
				sum.Tasks++
			}
			if f.At.After(sum.Failure.At) {
				sum.Last = f.Task
				sum.Failure.At = f.At
				storedIn[f.Reaction] = x
			}
		}
	}
	var all []Failing
	for _, name := range slices.Sorted(maps.Keys(storedIn)) {
		sum := byName[name]
		failure, err := storedIn[name].FailureOf(ctx, sum.Last)
		if err != nil {
			return nil, err
		}
		if !failure.At.IsZero() { // otherwise the task has just succeeded
			sum.Failure = failure
		}
		all = append(all, *sum)
	}
	return all, nil
}

// Attempts returns the most failures that any of the tasks has had.
func (f Failing) Attempts() (most int) {
	for _, task := range f.stored {
		most = max(most, task.Attempts)
	}
	return most
}
