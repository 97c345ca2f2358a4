package service

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// Decision is one execution of a function that decides. It reads entities with [Entity.Read], and
// then calls [Decision.Put] or returns [Decline]. Use it only in one goroutine, and only until the
// function returns.
type Decision struct {
	ctx       context.Context
	service   *Service
	state     state
	partition waltz.Partition
	placing   bool  // this execution only finds out the partition
	read      []use // entities that the decision depends on
	put       any
	event     *Event
	changed   []use // entities that the transaction changes
	err       error // the first error; it counts whatever the function returns
}

// use is an entity in a decision.
type use struct {
	lock waltz.LockID
	name string // in messages; it also chooses the partition; "" if it is no entity
}

// Context returns the context of the caller of [Service.Decide].
func (d *Decision) Context() context.Context { return d.ctx }

// Put says which transaction to commit. Its type must be declared with [On]. If Put is called
// again, the last call counts.
func (d *Decision) Put(value any) error {
	if d.err != nil {
		return d.err
	}
	event, err := d.service.events.of(value)
	if err != nil {
		return d.fail(err)
	}
	d.put, d.event, d.changed = value, event, event.changes(value)
	for _, u := range d.changed {
		if err := d.place(u); err != nil {
			return err
		}
	}
	return nil
}

// Decline returns the error with which a decision ends without a transaction. reason is for the
// caller, for example that an item is sold out.
func Decline(reason error) error { return txcontext.Decline(reason) }

// Invalid is like [Decline], for a request that can never succeed, for example because a name is
// missing. In HTTP, the answer is 400 and not 409.
func Invalid(reason error) error { return txcontext.Decline(invalid{reason}) }

type invalid struct{ error }

func (i invalid) Unwrap() error { return i.error }

// Decide calls decide, and commits the transaction that it puts. Result has the transaction's
// partition and ID.
//
// If another transaction has changed one of the entities that decide has read, decide is called
// again with their new values. So it may run several times, and must change nothing outside of d.
// If decide declines, this is based on everything that was committed before the call.
//
// key is a business key of at most 255 bytes, or "" for none. In each partition, only one transaction
// with the same key commits, for ever. So a caller that had no answer can repeat its request with the
// same key.
//
// txcontext.OutcomeOf says what the error means for the caller.
func (s *Service) Decide(ctx context.Context, key string, decide func(d *Decision) error) (txcontext.Result, error) {
	return s.decide(ctx, key, decide)
}

// decide is Decide, with further locks that the transaction takes for append.
func (s *Service) decide(ctx context.Context, key string, decide func(d *Decision) error, locks ...waltz.LockID) (txcontext.Result, error) {
	p := s.partitionOf(ctx, key, decide)
	return s.runner.Run(ctx, txcontext.Work[state]{Partition: p, Key: key, Execute: func(ctx context.Context, st state, b *txcontext.Builder) error {
		d := &Decision{ctx: ctx, service: s, state: st, partition: p}
		returned := decide(d)
		if err := cmp.Or(d.err, returned); err != nil {
			return err
		}
		b.Append(locks...)
		return d.build(b)
	}})
}

// build puts the transaction into b. It takes an entity's lock for read if the decision has read it,
// for append if the transaction changes it, and for write if both are true.
func (d *Decision) build(b *txcontext.Builder) error {
	if d.event == nil {
		return txcontext.ErrNothingPut
	}
	for _, u := range d.read {
		if !slices.Contains(d.changed, u) {
			b.Read(u.lock)
		}
	}
	for _, u := range d.changed {
		switch {
		case u.name == "":
		case slices.Contains(d.read, u):
			b.Write(u.lock)
		default:
			b.Append(u.lock)
		}
	}
	return d.event.put(b, d.put)
}

// errPlaced ends an execution when the partition is known.
var errPlaced = errors.New("return this error")

// partitionOf returns the partition of a decision: that of the first entity that it uses. It executes
// decide until there. Nothing is read for that. Without an entity, the business key chooses.
func (s *Service) partitionOf(ctx context.Context, key string, decide func(*Decision) error) waltz.Partition {
	if s.log.Partitions() == 1 {
		return 0
	}
	d := &Decision{ctx: ctx, service: s, placing: true, partition: s.log.PartitionFor(key)}
	_ = decide(d) // if it declines or fails without an entity, it will do so again
	return d.partition
}

func (d *Decision) fail(err error) error {
	if d.err == nil {
		d.err = err
	}
	return d.err
}

// place checks that an entity is in the partition of the decision.
func (d *Decision) place(u use) error {
	if d.err != nil || u.name == "" {
		return d.err
	}
	p := d.service.log.PartitionFor(u.name)
	if d.placing {
		d.partition = p
		return d.fail(errPlaced)
	}
	if p != d.partition {
		return d.fail(fmt.Errorf("%s is in partition %d, but the decision began in partition %d: a transaction can only use entities of one partition", u.name, p, d.partition))
	}
	return nil
}
