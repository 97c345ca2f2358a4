package capturebench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/waltz-log/waltz/internal/lab/bench/measure"
)

// CPUFigures are the medians of the rounds.
type CPUFigures struct {
	Changes    int     `json:"changes"` // in a round
	Mirrors    Cost    `json:"mirrors"`
	Subscriber Cost    `json:"subscriber"`
	Ratio      float64 `json:"ratio"` // of the totals; 0 if the subscriber's is too small to measure
}

// Cost is the CPU time for one changed row, in microseconds. If source and target are one server, all its time
// counts as the target's.
type Cost struct {
	Source float64 `json:"source_us"`
	Waltz  float64 `json:"waltz_us"`
	Target float64 `json:"target_us"`
	Total  float64 `json:"total_us"`
}

// follower keeps copies of the source's tables while it runs.
type follower interface {
	start(ctx context.Context) error
	reach(ctx context.Context, marker int64) error
	cpu() (time.Duration, error) // outside the servers, since start
	stop(ctx context.Context) error
}

// measureCPU lets the followers take turns at the same backlogs. Then it removes the subscriber.
func (r *rig) measureCPU(ctx context.Context) (f CPUFigures, err error) {
	if err := r.subscriber.create(ctx); err != nil {
		return f, err
	}
	f.Changes = r.Backlog * changesPerPayment
	followers := []follower{r.sink, r.subscriber}
	costs := map[follower][]Cost{}
	for round := range r.Rounds {
		r.Progress(fmt.Sprintf("applying a backlog, round %d of %d", round+1, r.Rounds))
		if err := r.source.exec(ctx, fmt.Sprintf("CALL backlog(%d)", r.Backlog)); err != nil {
			return f, err
		}
		if err := r.mark(ctx, ""); err != nil {
			return f, err
		}
		for turn := range followers {
			next := followers[(round+turn)%len(followers)]
			cost, err := r.applyBacklog(ctx, next, f.Changes)
			if err != nil {
				return f, err
			}
			costs[next] = append(costs[next], cost)
		}
	}
	f.Mirrors = median(costs[r.sink])
	f.Subscriber = median(costs[r.subscriber])
	if f.Subscriber.Total > 0 {
		f.Ratio = f.Mirrors.Total / f.Subscriber.Total
	}
	if err := r.subscriber.check(ctx); err != nil {
		return f, err
	}
	return f, r.subscriber.drop(ctx)
}

// applyBacklog measures a follower from its start until it has caught up.
func (r *rig) applyBacklog(ctx context.Context, f follower, changes int) (c Cost, err error) {
	if err := r.checkpoint(ctx); err != nil {
		return c, err
	}
	sourceBefore, targetBefore, err := r.serversCPU()
	if err != nil {
		return c, err
	}
	if err := r.catchUp(ctx, f); err != nil {
		return c, err
	}
	own, err := f.cpu()
	if err != nil {
		return c, err
	}
	source, target, err := r.serversCPU()
	if err != nil {
		return c, err
	}
	each := func(d time.Duration) float64 { return float64(d.Microseconds()) / float64(changes) }
	c = Cost{Source: each(source - sourceBefore), Waltz: each(own), Target: each(target - targetBefore)}
	c.Total = c.Source + c.Waltz + c.Target
	return c, r.halt(ctx, f)
}

func (r *rig) serversCPU() (source, target time.Duration, err error) {
	target, err = measure.FamilyCPU(r.sink.db.server)
	if err == nil && r.source.server != r.sink.db.server {
		source, err = measure.FamilyCPU(r.source.server)
	}
	return source, target, err
}

// checkpoint keeps the writing of earlier changes out of a measurement.
func (r *rig) checkpoint(ctx context.Context) error {
	return errors.Join(r.source.exec(ctx, "CHECKPOINT"), r.sink.db.exec(ctx, "CHECKPOINT"))
}

// catchUp starts a follower, and waits until it has all of the source.
func (r *rig) catchUp(ctx context.Context, f follower) error {
	if err := f.start(ctx); err != nil {
		return err
	}
	return f.reach(ctx, r.marker)
}

// halt stops a follower, and waits until its sender has ended.
func (r *rig) halt(ctx context.Context, f follower) error {
	if err := f.stop(ctx); err != nil {
		return err
	}
	return r.source.await(ctx, "SELECT count(*) = 0 FROM pg_replication_slots WHERE active AND database = current_database()", nil)
}

// median returns the cost with the median total.
func median(all []Cost) Cost {
	slices.SortFunc(all, func(a, b Cost) int { return cmp.Compare(a.Total, b.Total) })
	return all[len(all)/2]
}
