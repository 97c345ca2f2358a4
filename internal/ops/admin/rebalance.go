package admin

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/core/placement"
	"github.com/waltz-log/waltz/internal/core/session"
	"github.com/waltz-log/waltz/metadata"
)

// Rebalance has the options of a rebalance.
type Rebalance struct {
	DryRun   bool // only return the plan
	Replicas int  // replicas of each partition from now on; 0 changes nothing
	AtOnce   int  // partitions that may change at the same time, since copies slow down appends; default 4
}

const atOnceDefault = 4

// Plan has the changes that a rebalance has begun, and those that it leaves for later
// calls.
type Plan struct {
	Changes  []Change `json:"changes"`
	UnderWay int      `json:"under_way"` // partitions whose members are not their target yet
}

// Done reports whether there is nothing left to do or to wait for.
func (p Plan) Done() bool { return len(p.Changes) == 0 && p.UnderWay == 0 }

// Rebalance implements [Operator]. Each change keeps a majority of the partition's
// replicas. If this is not possible at once, it is made in several steps. Each call takes
// the next step, if the last one is finished.
func (c *Cluster) Rebalance(ctx context.Context, r Rebalance) (Plan, error) {
	r.AtOnce = cmp.Or(r.AtOnce, atOnceDefault)
	if r.AtOnce < 0 || r.Replicas < 0 || r.Replicas > metadata.ReplicasMax {
		return Plan{}, invalidf("%d partitions at once and %d replicas: want at least 1 of each, and at most %d replicas", r.AtOnce, r.Replicas, metadata.ReplicasMax)
	}
	storages, err := metadata.ListStorages(ctx, c.Metadata)
	if err != nil {
		return Plan{}, err
	}
	if len(storages) == 0 {
		return Plan{}, refusef("the cluster has no storage: add one first (waltz cluster storage add)")
	}
	if r.Replicas > len(storages) {
		return Plan{}, refusef("a partition can't have %d replicas, because the cluster has only %d storages: add storages first (waltz cluster storage add)", r.Replicas, len(storages))
	}
	replicas, err := c.replication(ctx, r)
	if err != nil {
		return Plan{}, err
	}
	_, states, err := c.states(ctx)
	if err != nil {
		return Plan{}, err
	}
	targets := xslices.Map(states, func(m metadata.PartitionState) []string { return m.Target })
	moves, err := placement.Plan(places(storages), replicas, targets)
	if err != nil {
		return Plan{}, refusef("%w", err)
	}
	return c.begin(ctx, r, states, moves)
}

// replication returns how many replicas each partition should have. It stores the number
// if it is new.
func (c *Cluster) replication(ctx context.Context, r Rebalance) (int, error) {
	is, version, err := metadata.LoadReplication(ctx, c.Metadata)
	if err != nil || r.Replicas == 0 || r.Replicas == is.Replicas {
		return is.Replicas, err
	}
	if !r.DryRun {
		_, err = metadata.SaveReplication(ctx, c.Metadata, metadata.Replication{Replicas: r.Replicas}, version)
	}
	return r.Replicas, err
}

// begin makes the first steps of a plan, up to the number that may be under way at the
// same time.
func (c *Cluster) begin(ctx context.Context, r Rebalance, states []metadata.PartitionState, moves []placement.Move) (Plan, error) {
	plan := Plan{Changes: []Change{}}
	for _, m := range states {
		if changing(m) {
			plan.UnderWay++
		}
	}
	for _, move := range moves {
		change := Change{
			Partition: txn.Partition(move.Partition), From: move.From, To: move.To,
			Next: placement.Step(move.From, move.To), State: Planned,
		}
		if !r.DryRun {
			change.State = Waiting
			if plan.UnderWay < r.AtOnce && !changing(states[move.Partition]) {
				if err := c.step(ctx, change); err != nil {
					return plan, err
				}
				change.State = Begun
				plan.UnderWay++
			}
		}
		plan.Changes = append(plan.Changes, change)
	}
	return plan, nil
}

// changing reports whether a partition's members are not its target yet. A partition that
// has never been open has no members, so it is not changing.
func changing(m metadata.PartitionState) bool {
	return len(m.Members) > 0 && !session.SameStorages(m.MemberNames(), m.Target)
}

func (c *Cluster) step(ctx context.Context, change Change) error {
	err := c.change(ctx, change.Partition, func(m *metadata.PartitionState) error {
		if !session.SameStorages(m.Target, change.From) {
			return refusef("somebody else has just changed partition %d: try again", change.Partition)
		}
		if _, err := c.mayHave(ctx, change.Partition, *m, change.Next); err != nil {
			return fmt.Errorf("move partition %d: %w", change.Partition, err)
		}
		m.Target = slices.Clone(change.Next)
		return nil
	})
	if err == nil {
		c.logger().Info("target changed", "partition", change.Partition, "from", change.From, "to", change.Next, "goal", change.To)
	}
	return err
}
