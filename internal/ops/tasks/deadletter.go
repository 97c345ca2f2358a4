package tasks

import (
	"context"
	"fmt"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/internal/servicestate/reaction/backlog"
	"github.com/waltz-log/waltz/waltz"
)

// DeadLetter checks that a task is open, and appends the record that dead-letters it.
func (t *Set) DeadLetter(ctx context.Context, c *waltz.Client, task reaction.Task) error {
	x, claim, err := t.lastClaim(ctx, c, task.Lane)
	if err != nil {
		return err
	}
	if claim.Subscribed() {
		return fmt.Errorf("%s is a subscription, and a later retry would break its order: pause it, or skip the event for good with discard --open", task.Reaction)
	}
	end, err := c.HighWaterMark(ctx, task.Partition)
	if err != nil {
		return err
	}
	name := fmt.Sprintf("transaction %d of partition %d", task.ID, task.Partition)
	if task.ID > end {
		return fmt.Errorf("the log has no %s", name)
	}
	cause, err := c.Fetch(ctx, task.Partition, []waltz.ID{task.ID})
	if err != nil {
		return err
	}
	if !task.Causes(&claim).Has(&cause[0]) || task.ID <= claim.Start && !claim.Partial() {
		return fmt.Errorf("%s is not a cause of the reaction %s", name, task.Reaction)
	}
	task.Stamp = cause[0].Stamp
	rounds, err := x.Rounds(ctx, task.Lane, reaction.Range{First: task.ID, Last: task.ID}, true)
	if err != nil {
		return err
	}
	expired, err := backlog.Expired(ctx, c, x, task.Lane) // afterwards, so that it covers a missing key
	switch {
	case err != nil:
		return err
	case rounds[task] == reaction.Ended, rounds[task] == 0 && task.ID <= expired:
		return fmt.Errorf("the task of %s has its outcome already", name)
	case rounds[task] > 0:
		return nil
	}
	return appendAbout(ctx, c, task, reaction.SetAside, task.AsideKey(0), end)
}

// appendAbout appends an operator's record about a task. The caller knows that the key is unused up to seen.
func appendAbout(ctx context.Context, c *waltz.Client, task reaction.Task, step reaction.Step, key string, seen waltz.ID) error {
	record := reaction.Record{
		Step: step, Service: task.Service, Reaction: task.Reaction, ByOperator: true,
		Cause: &reaction.Position{Partition: task.Partition, ID: task.ID},
	}
	_, err := c.Append(ctx, task.Partition, waltz.Transaction{Header: reaction.Header, Data: record.Data(), Key: key, Unseen: seen + 1})
	return err
}

// lastClaim returns the index of a lane's service, and the lane's last claim in it.
func (t *Set) lastClaim(ctx context.Context, c *waltz.Client, l reaction.Lane) (*reaction.Index, reaction.Claim, error) {
	var none reaction.Claim
	service := t.ServiceOf(l)
	if t.logs[service] != c.LogID() {
		return nil, none, fmt.Errorf("the service %s of this database follows the log %s, and --log is %s: name that one", service, t.logs[service], c.LogID())
	}
	x, err := t.index(ctx, service)
	if err != nil {
		return nil, none, err
	}
	if !x.Set().Has(l.Partition) && int(l.Partition) < c.Partitions() {
		return nil, none, &applier.MisdirectedError{Partition: l.Partition, Set: x.Set()}
	}
	id, err := x.LastClaim(ctx, l)
	if err != nil {
		return nil, none, err
	}
	if id == waltz.None {
		return nil, none, fmt.Errorf("the service %s has no reaction %q in partition %d", service, l.Reaction, l.Partition)
	}
	claim, err := backlog.FetchClaim(ctx, backlog.Records(c, x), l, id)
	return x, claim, err
}
