package service

import (
	"context"
	"errors"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// doneBefore ends a call whose request was done before the service has told its callers apart.
type doneBefore struct{ txcontext.Result }

func (*doneBefore) Error() string { return "the request was done before" }

// formerLock returns the lock of the key without a caller. The transaction reads it, so that it is refused
// if that key is committed after doneBefore has looked.
func (c *call) formerLock() waltz.Lock {
	return waltz.LockName(c.loggedKey(c.former.key)).ID(txn.KeySeed).Read()
}

// doneBefore returns a *doneBefore if the request was done under its key without a caller.
func (c *call) doneBefore(ctx context.Context) error {
	p := c.partition
	if c.first.Of == nil && c.by.partitioner.Count > 1 { // that key has chosen the partition
		p = c.by.log.PartitionFor(c.former.key)
		if !c.by.set.Has(p) {
			return nil
		}
		if err := c.by.current(ctx, p); err != nil {
			return err
		}
	}
	res, _, err := c.by.doneIn(ctx, p, c.former.key, c.former)
	if err == nil && res.AlreadyDone {
		return &doneBefore{res}
	}
	return err
}

// catchUp waits until decisions see all that is committed in a partition.
func (d *decider) catchUp(ctx context.Context, p waltz.Partition) error {
	end, err := d.log.HighWaterMark(ctx, p)
	if err != nil || end == waltz.None {
		return err
	}
	return d.sources.WaitFor(ctx, p, end)
}

// current is like catchUp, and also learns which keys have expired. If it fails, nobody knows whether
// a request was done in the partition.
func (d *decider) current(ctx context.Context, p waltz.Partition) error {
	end, err := d.log.HighWaterMark(ctx, p)
	if err == nil && end != waltz.None {
		err = d.sources.WaitFor(ctx, p, end)
	}
	if err == nil {
		err = d.gate.Reach(ctx, p, end)
	}
	if err != nil {
		return &waltz.UnknownError{Partition: p, Err: err}
	}
	return nil
}

// doneElsewhere is for a request that was declined before it has named a row, for example after a deadline. It may have been
// done earlier, in any partition of the set. If not, the result stays.
func (c *call) doneElsewhere(ctx context.Context, r *keyed, res txcontext.Result, declined error) (txcontext.Result, error) {
	d := c.by
	for _, p := range d.partitions() {
		if err := d.current(ctx, p); err != nil {
			return res, err
		}
		if done, generation, err := d.doneIn(ctx, p, c.key, r); err != nil || done.AlreadyDone {
			c.generation = generation
			return done, err
		}
	}
	if d.set != nil && d.codeOf(declined) == CodeDeclined {
		return res, &waltz.UnknownError{Partition: c.partition, Err: errEarlyDecline}
	}
	return res, declined
}

var errEarlyDecline = errors.New("a request with an idempotency key was declined before it has read a row, so it is not known whether another set of partitions has done it before: read a row first")

// doneIn looks whether a partition has the same request under a key, and in which generation.
func (d *decider) doneIn(ctx context.Context, p waltz.Partition, key string, r *keyed) (_ txcontext.Result, generation int64, _ error) {
	h := d.horizon(p)
	done, generation, err := d.findKey(ctx, p, key, h, h.Generation())
	if err != nil || !done.AlreadyDone || r.fingerprint == nil { // a forwarded request is compared where its caller is
		return done, generation, err
	}
	if _, err = d.first(ctx, done, r); errors.Is(err, ErrKeyReused) {
		return notDone(p), generation, nil
	}
	return done, generation, err
}

// onlyRepeated returns a decision that commits nothing. It calls decide only to find the partition
// of an earlier request, and to build that request's answer again.
func onlyRepeated(decide func(*Decision) error, refusal error) func(*Decision) error {
	return func(d *Decision) error {
		if d.placing || d.answer.first != nil {
			return decide(d)
		}
		return refusal
	}
}
