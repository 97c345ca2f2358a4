package service

import (
	"fmt"

	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
)

// place checks that a row is in the partition of the decision, on this log and on any other.
func (d *Decision) place(u *model.Use) error {
	switch {
	case d.err != nil:
		return d.err
	case d.placing:
		d.first = *u
		return d.fail(errPlaced)
	case d.home.Of == nil && d.first.Of != nil && d.key != "" && !u.Colocated(&d.first):
		return d.fail(fmt.Errorf("the decision has begun with %s, and now with %s, so a repeated request could commit in another partition: take new IDs from Decision.NewID, and the time from Decision.Now", &d.first, u))
	case d.home.Of == nil:
		d.home = *u
	case u.Colocated(&d.home):
		return nil
	case u.Of.Placement != model.ByOwnKey || d.home.Of.Placement != model.ByOwnKey:
		return d.fail(fmt.Errorf("%s, but %s: a decision can only use what is in one partition, so place both together, or by the same key; see Together and PartitionBy; or take two steps, with a follow-up", d.home.Where(), u.Where()))
	default:
		d.by.logger.Once("two entities", u.Of.Name(), "a decision uses two entities that are placed by their own keys, which fails on a log with several partitions: declare them with Together or PartitionBy", "entity", u.Of.LockName, "other", d.home.Of.LockName)
	}
	if p := d.by.partitioner.Of(u); p != d.partition {
		return d.fail(fmt.Errorf("%s is in partition %d, but the decision began in partition %d: a transaction can only use entities of one partition; see Together and PartitionBy", u.Name(), p, d.partition))
	}
	return nil
}
