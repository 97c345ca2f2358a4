package service

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/reacting/reactor"
	"github.com/waltz-log/waltz/waltz"
)

// partitions returns the partitions that the database has.
func (e *environment) partitions() []waltz.Partition { return e.set.In(e.partitioner.Count) }

// checkPartition returns an *applier.MisdirectedError unless the database has a partition.
func (e *environment) checkPartition(p waltz.Partition) error {
	if e.set.Has(p) {
		return nil
	}
	return &applier.MisdirectedError{Partition: p, Set: slices.Clone(e.set)}
}

func misdirected(err error) *applier.MisdirectedError {
	e, _ := errors.AsType[*applier.MisdirectedError](err)
	return e
}

// statusOf returns the status of a partition of the set.
func statusOf(all []applier.PartitionStatus, p waltz.Partition) *applier.PartitionStatus {
	i, _ := slices.BinarySearchFunc(all, p, func(s applier.PartitionStatus, p waltz.Partition) int {
		return cmp.Compare(s.Partition, p)
	})
	return &all[i]
}

// keepInSet moves a call into the set if nothing binds it to the partition in which it was placed.
// placing is the execution that has placed it, and err is its error.
func (c *call) keepInSet(ctx context.Context, placing *Decision, err error) {
	switch {
	case c.by.set.Has(c.partition):
	case c.first.Of == nil && err != nil && c.reacting == nil:
		// Any instance can refuse a request that needs no row.
		c.refuseOnly = c.by.checkPartition(c.partition)
		c.partition = c.by.set.First()
	case c.first.Of != nil && c.key == "" && placing.ids > 0:
		c.drawIDs(ctx)
	}
}

// drawsEach is the number of draws for each set of the same size that the log has room for. All of
// them miss with a probability below 1 in 10^13.
const drawsEach = 30

// drawIDs takes other random IDs until they place a call without an idempotency key in the set.
// Another instance would not get the same ones, so its caller can't be sent there.
func (c *call) drawIDs(ctx context.Context) {
	by := c.by
	for range drawsEach * by.partitioner.Count / len(by.set) {
		before := c.first
		c.first = model.Use{}
		c.seed = ""
		_ = (&Decision{call: c, ctx: ctx, placing: true}).execute() // it ends at the first row
		if c.first.Of == nil {
			c.first = before
			return
		}
		c.partition = by.partitioner.Of(&c.first)
		if by.set.Has(c.partition) || c.first.Colocated(&before) { // or the IDs don't place it
			return
		}
	}
}

// checkOutcome refuses a task whose outcome belongs into a partition of another database. This one
// could neither read its rows nor see that it is done.
func (e *environment) checkOutcome(p waltz.Partition) error {
	if err := e.checkPartition(p); err != nil {
		return reactor.Elsewhere(fmt.Errorf("a reaction can't leave its set of partitions, and %w; "+
			"the task may not have run, so don't discard it: list and retry it in a database that has both partitions", err))
	}
	return nil
}

// withinSet returns the error of an execution whose function has returned err.
func (d *Decision) withinSet(err error) error {
	switch {
	case d.by.set == nil:
	case d.home.Of == nil && err == nil:
		return d.refuseOnly
	case d.home.Of != nil && misdirected(err) != nil: // the other database would send the caller back
		return fmt.Errorf("a decision in partition %d reads outside of its set of partitions: %s", d.partition, err.Error())
	}
	return err
}
