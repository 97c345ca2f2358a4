package reaction

import (
	"context"
	"slices"
	"time"

	"github.com/waltz-log/waltz/internal/base/txn"
)

// SettledIn returns up to where a claim proves that no task is open in a log. A restore may have
// kept the claim, and lost an outcome in another partition.
func (c *Claim) SettledIn(logID string) txn.ID {
	if c.Log != logID && !c.Subscribed() {
		return c.Start
	}
	return c.Settled
}

// Open returns those of some tasks that have no outcome and are not dead-lettered. The tasks are
// of one lane, and in their order.
func (x *Index) Open(ctx context.Context, tasks []Task) ([]Task, error) {
	if len(tasks) == 0 {
		return nil, nil
	}
	rounds, err := x.Rounds(ctx, tasks[0].Lane, Range{First: tasks[0].ID, Last: tasks[len(tasks)-1].ID}, true)
	if err != nil {
		return nil, err
	}
	var open []Task
	for _, t := range tasks {
		if rounds[t] == 0 {
			open = append(open, t)
		}
	}
	return open, nil
}

// Timed is a task with a time.
type Timed struct {
	Task
	At time.Time
}

// StillOpen is like [Index.Open], for tasks of any lanes. Its cost does not depend on how far they are apart.
func (x *Index) StillOpen(ctx context.Context, tasks []Timed) ([]Timed, error) {
	var open []Timed
	for page := range slices.Chunk(tasks, pageRows/2) {
		var keys []string
		for _, t := range page {
			keys = append(keys, t.DoneKey(), t.AsideKey(0))
		}
		has, err := x.store.HasKeys(ctx, x.all, keys)
		if err != nil {
			return nil, err
		}
		for _, t := range page {
			if !has[t.DoneKey()] && !has[t.AsideKey(0)] {
				open = append(open, t)
			}
		}
	}
	return open, nil
}
