package reactor

import (
	"context"
	"time"

	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
)

// refreshEvery is how often a reaction stores the error of a task that has failed before. So its last
// error is recent, and an outage costs the database little more than one write for each task.
const refreshEvery = time.Second

// noteFailure shows operators that a task is backing off. No decision depends on what it stores.
func (a *Attempt) noteFailure(err error) {
	now := int64(time.Since(a.l.r.began))
	if a.Number > 1 && a.Number != a.l.Attempts && now-a.l.failureStored.Load() < int64(refreshEvery) {
		return
	}
	a.l.failureStored.Store(now)
	a.store(&reaction.Failure{At: time.Now(), Attempts: a.Number, Error: err.Error()})
	parallel.Wake(a.l.r.tidy)
}

// tidyFailures deletes the errors of tasks that have ended, until ctx ends. The instance that has
// stored an error deletes it itself, unless another one has taken the task over.
func (r *Reactor) tidyFailures(ctx context.Context) {
	for {
		select {
		case <-r.tidy:
		case <-ctx.Done():
			return
		}
		began := time.Now()
		if r.deleteEnded(ctx) {
			parallel.Wake(r.tidy)
		}
		if retry.Sleep(ctx, max(r.Lease, 20*time.Since(began))) != nil {
			return
		}
	}
}

// deleteEnded reports whether tasks are still failing. It gives up at an error, because the table
// may be missing, and readers skip tasks that have ended.
func (r *Reactor) deleteEnded(ctx context.Context) (failing bool) {
	ctx, cancel := context.WithTimeout(ctx, stepMax)
	defer cancel()
	var all []reaction.Failed
	err := r.Host.Index(ctx, func(ctx context.Context, x *reaction.Index) (err error) {
		all, err = x.Failed(ctx)
		return err
	})
	if err != nil {
		return false
	}
	for _, f := range all {
		if !r.Set.Has(f.Partition) || int(f.Partition) >= len(r.byNumber) {
			continue
		}
		if !f.Done && !r.byNumber[f.Partition].hasDelivered(f.Task) && f.ID > r.Host.Horizon(f.Partition).Settled(f.Reaction) {
			failing = true
		} else if r.Host.StoreFailure(ctx, f.Task, nil) != nil {
			return true
		}
	}
	return failing
}
