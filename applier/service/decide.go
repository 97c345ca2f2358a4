package service

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"
	"unicode/utf8"

	"golang.org/x/sync/errgroup"

	"github.com/waltz-log/waltz/applier/service/internal/inflight"
	records "github.com/waltz-log/waltz/internal/reaction"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// call is one request for a decision, with all its executions.
type call struct {
	s           *Service
	decide      func(*Decision) error
	caller      string
	key         string         // the business key, or ""
	fingerprint []waltz.LockID // stands for the request
	former      *keyed         // the same request without its caller; nil: it is not looked for
	request     *http.Request
	sandbox     *Sandbox
	reacting    bool       // it commits the outcome of a reaction
	trace       *callTrace // nil unless its span is recorded

	now       time.Time
	seed      string // of new IDs
	partition waltz.Partition
	first     use // that has chosen the partition
	ticket    *inflight.Ticket
	last      *put // the last one that was prepared
}

// Decide calls decide, and commits the transaction that it puts. Result has the transaction's
// partition and ID.
//
// If another transaction has changed one of the rows or entities that decide has read, decide is called
// again with their new values. So it may run several times, and must change nothing outside of d.
// If decide declines, this is based on everything that was committed before the call, and on nothing that is not committed.
//
// key is a business key of at most 255 bytes, or "" for none. In each partition, only one transaction
// with the same key commits, for ever. So a caller that had no answer can repeat its request with the
// same key. If ctx has a caller ([WithCaller]), the key counts only for that one.
//
// [Service.CodeOf] and txcontext.OutcomeOf say what the error means for the caller.
func (s *Service) Decide(ctx context.Context, key string, decide func(d *Decision) error) (txcontext.Result, error) {
	c := s.newCall(ctx, key, decide)
	began := time.Now()
	ctx = c.startTrace(ctx, "")
	defer c.leaveTrace()
	c.place(ctx)
	res, err := c.run(ctx)
	c.endTrace(res, err)
	s.count(res, err, began)
	return res, err
}

func (s *Service) newCall(ctx context.Context, key string, decide func(*Decision) error) *call {
	c := &call{s: s, decide: decide, key: key, now: s.now().UTC().Truncate(time.Microsecond)}
	if c.caller, _ = ctx.Value(callerKey{}).(string); c.caller != "" && key != "" {
		c.key = scoped(c.caller, key)
	}
	c.seed = c.key
	return c
}

// place finds the partition of a decision: that of the first row or entity that it uses. It executes
// decide until there. Nothing is read for that. Without one, the business key chooses.
func (c *call) place(ctx context.Context) {
	if c.s.partitions == 1 {
		return
	}
	d := &Decision{call: c, ctx: ctx, placing: true}
	switch err := d.execute(); { // if it declines or fails without an entity, it will do so again
	case c.first.of != nil:
		c.partition = c.s.partition(&c.first)
	case err == nil || c.s.events.spread: // otherwise the key may be in partition 0, from a time when the request did not fail
		c.partition = c.s.log.PartitionFor(c.key)
	}
}

// execute calls the function. After a read has failed, it goes on with zero values, and may well panic. Then the error of
// that read counts.
func (d *Decision) execute() (err error) {
	defer func() {
		if d.err != nil {
			_ = recover()
			err = d.err
		}
	}()
	err = d.decide(d)
	d.end()
	return err
}

// run executes the decision until it ends.
func (c *call) run(ctx context.Context) (txcontext.Result, error) {
	nothing := txcontext.Result{Partition: c.partition, ID: waltz.None, Mark: waltz.None}
	if len(c.key) > keyMax || !utf8.ValidString(c.key) {
		return nothing, refusal{fmt.Errorf("%w: the key must be UTF-8, and have at most %d bytes", waltz.ErrInvalid, keyMax), CodeInvalid}
	}
	runner := c.s.runner
	if c.reacting {
		runner = c.s.reactions.runner
	} else if records.Reserved(c.key) {
		return nothing, refusal{fmt.Errorf("%w: keys that begin like this one are those of reactions: choose another", waltz.ErrInvalid), CodeInvalid}
	}
	err := c.s.rebuilt(ctx)
	if err == nil {
		err = c.s.reactions.started(ctx, c.partition)
	}
	if err != nil {
		return nothing, &txcontext.ExpiredError{Partition: c.partition, Cause: err}
	}
	if c.s.inFlight != nil {
		c.ticket = c.s.inFlight[c.partition].Ticket()
		defer c.ticket.End()
	}
	res, err := runner.Run(ctx, txcontext.Work[state]{Partition: c.partition, Key: c.key, Execute: c.attempt})
	if err != nil && errors.Is(err, errUnchanged) {
		err = nil
	}
	return res, err
}

func (c *call) execute(ctx context.Context, st state, b *txcontext.Builder) (err error) {
	d := &Decision{call: c, ctx: ctx, state: st}
	if c.ticket != nil {
		c.ticket.Begin(st.reads.Position())
		defer func() {
			// Nobody checks an error or a panic. So neither may rest on a transaction that might never commit.
			if errors.Is(err, inflight.ErrWait) || !st.reads.Moved() && (err != nil || !d.ended) && c.ticket.Doubt() {
				_ = recover()
				err = txcontext.Again(c.ticket.Wait)
			}
		}()
	}
	if err := d.execute(); err != nil {
		return d.checkDecline(err)
	}
	c.last = cmp.Or(d.put, c.last)
	changes, err := d.build(b)
	if err == nil {
		err = d.checkPut()
	}
	if err == nil {
		b.AppendWith(func(ctx context.Context, tx waltz.Transaction) (waltz.ID, error) { return c.append(ctx, tx, changes) })
	}
	return err
}

func (c *call) append(ctx context.Context, tx waltz.Transaction, changes []inflight.Change) (waltz.ID, error) {
	if c.former != nil {
		if err := c.doneBefore(ctx); err != nil {
			// The runner would take an unknown outcome for that of its own append.
			if _, unknown := errors.AsType[*waltz.UnknownError](err); unknown {
				err = fmt.Errorf("look for an earlier request with this key: %w", waltz.ErrUnavailable)
			}
			return waltz.None, err
		}
		if len(tx.Locks) < c.s.locksMax {
			tx.Locks = append(tx.Locks, c.formerLock())
		}
	}
	if c.trace != nil {
		return c.sendTraced(ctx, tx, changes)
	}
	return c.send(ctx, tx, changes)
}

func (c *call) send(ctx context.Context, tx waltz.Transaction, changes []inflight.Change) (waltz.ID, error) {
	if c.ticket == nil {
		return c.s.log.Append(ctx, c.partition, tx)
	}
	id, err := c.ticket.Append(ctx, tx, changes)
	if errors.Is(err, inflight.ErrWait) {
		err = txcontext.Again(c.ticket.Wait)
	}
	return id, err
}

// rebuilt waits until the tables have caught up once in all partitions. Only then it is known that the program
// places and locks rows as their transactions have. A partition that is away does not hold up the others.
func (s *Service) rebuilt(ctx context.Context) error {
	if !s.rebuilding.Load() {
		return nil
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(s.life, func() { cancel(txcontext.ErrClosed) })()
	all, waiting := errgroup.WithContext(ctx)
	all.SetLimit(16)
	for p := range waltz.Partition(s.partitions) {
		all.Go(func() error {
			asking, cancel := context.WithTimeout(waiting, checkMax)
			defer cancel()
			if end, _ := s.log.HighWaterMark(asking, p); end != waltz.None { // it is None after an error
				return s.view.WaitFor(waiting, p, end)
			}
			return nil
		})
	}
	err := cmp.Or(all.Wait(), context.Cause(ctx))
	if err == nil {
		s.rebuilding.Store(false)
	}
	return err
}
