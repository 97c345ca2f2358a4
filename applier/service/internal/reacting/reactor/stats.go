package reactor

import (
	"context"
	"time"

	"github.com/waltz-log/waltz/applier/internal/servicestats"
	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
)

// Stats describes a reaction in one instance.
type Stats = servicestats.Reaction

// Stats returns the state of all reactions.
func (r *Reactor) Stats() []Stats {
	all := make([]Stats, len(r.all))
	paused, _ := r.pause.get()
	for i, s := range r.all {
		all[i] = Stats{
			Name: s.Name, Outcomes: s.outcomes.Load(), Failures: s.failures.Load(), Running: len(s.slots),
			SetAside: int(s.aside.Load()), Held: paused, Hung: int(s.hung.Load()), AwaitsRelease: r.AwaitsRelease(),
		}
		for _, l := range s.lanes {
			all[i].Held = all[i].Held || l.paused()
			if due := l.oldestDue.Load(); due != 0 {
				all[i].Late = max(all[i].Late, time.Since(r.began)-time.Duration(due))
			}
		}
	}
	return all
}

// countAside keeps the numbers of the tasks that are set aside up to date, until ctx ends. Outcomes come with any kind, and are not
// watched for. So it counts again and again while there are such tasks, and uses a twentieth of the time at most.
func (r *Reactor) countAside(ctx context.Context) {
	for first := true; ; first = false {
		counts, took := map[string]int64{}, time.Duration(0)
		err := r.Persist(ctx, "count what is set aside", func(ctx context.Context) error {
			if err := r.catchUp(ctx); err != nil {
				return err
			}
			defer func(began time.Time) { took = time.Since(began) }(time.Now())
			return r.index(ctx, func(ctx context.Context, x *reaction.Index) error {
				clear(counts)
				return x.EachAside(ctx, func(page []reaction.Aside) bool {
					for _, a := range page {
						counts[a.Reaction]++
					}
					return true
				})
			})
		})
		if err != nil {
			return
		}
		if first { // an operator may have discarded tasks while no instance ran
			r.deleteEnded(ctx)
		}
		for _, s := range r.all {
			if s.aside.Store(counts[s.Name]); counts[s.Name] > 0 {
				parallel.Wake(r.recount)
			}
		}
		if retry.Sleep(ctx, max(r.Lease/4, 20*took)) != nil {
			return
		}
		select {
		case <-r.recount:
		case <-ctx.Done():
			return
		}
	}
}
