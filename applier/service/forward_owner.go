package service

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/waltz-log/waltz/admission"
	"github.com/waltz-log/waltz/applier/internal/executable"
	"github.com/waltz-log/waltz/applier/service/internal/deciding/forward"
	"github.com/waltz-log/waltz/internal/rpc/tunnel"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// forwarder exchanges requests with other instances while this instance is active.
type forwarder struct {
	*forward.Forwarder
	self string // the address of the log's server in this process
}

// runForwarder exchanges requests with the other instances of this build, until ctx ends.
func (s *instance) runForwarder(ctx context.Context) {
	log, has := s.log.Extension().(interface{ Tunnels() *tunnel.Hub })
	routes := s.forwardables.close()
	if !has || len(routes) == 0 {
		return
	}
	build := executable.Hash()
	if build == "" {
		s.logger.Warn("requests are not forwarded, because the process may not read its executable to compare it with the others")
		return
	}

	hub := log.Tunnels()
	started := forward.Start(s.owner.Life(), forward.Options{
		Network: hub, Program: fmt.Sprintln(s.release, build, routes), Decide: s.decideForwarded, Logger: s.logger.Logger,
	})
	defer started.Stop()

	s.decider.forwarder.Store(&forwarder{started, hub.Self})
	<-ctx.Done()
}

// forwarded is the extra state of a request that another instance has sent here.
type forwarded struct {
	deadline  time.Time
	trace     []waltz.Lock
	appending atomic.Bool // a transaction may have been sent
}

func (s *instance) decideForwarded(r *forward.Request, deadline time.Time) (answer forward.Answer) {
	route := s.forwardables.byID[r.Route]
	from := &forwarded{deadline: deadline, trace: r.Trace}
	if route.ambiguous.Load() {
		return forward.Answer{Outcome: forward.NeedsCaller}
	}

	var value []byte
	c := &call{
		by: s.decider, route: route, forwarded: from, now: time.UnixMicro(r.Now).UTC(), caller: r.Caller, request: r.HTTP.Restore(),
		key: r.Key, expires: r.Key != "", seed: r.Seed, fingerprint: r.Fingerprint, sparse: r.Sparse,
	}
	c.decide = func(d *Decision) (err error) {
		from.appending.Store(false) // the log has refused any earlier transaction
		value, err = route.decide(d, r.Body)
		return err
	}
	if r.FormerKey != "" {
		c.former = &keyed{key: r.FormerKey}
	}

	defer func() {
		panicked := recover() != nil // a decision panics again where its caller is, and is logged there
		if panicked && from.appending.Load() {
			answer.Outcome = forward.Unknown
		}
		if answer.Outcome == forward.NotDone && c.needsCaller.Load() {
			answer.Outcome = forward.NeedsCaller
		}
	}()

	ctx, cancel := from.limit(r.Context(), r.Key != "", s.requestMax)
	defer cancel()

	// The caller's instance counts the request, and decides it if it comes back in time.
	c.visit = &visit{lane: r.Lane, cause: r.Lane, began: time.Now()}
	place, err := s.counters.gate.Enter(ctx, admission.Request{
		Lane: r.Lane, Bytes: admission.RequestBytes + bodyCopies*len(r.Body), HandBackAfter: max(time.Until(deadline)/2, 1),
	})
	if err != nil {
		return c.notDoneHere(err)
	}
	defer place.Leave()
	c.visit.place = place

	c.place(ctx)
	if c.partition != r.Partition {
		return forward.Answer{Outcome: forward.NeedsCaller}
	}

	res, err := c.run(ctx)
	switch {
	case txcontext.OutcomeOf(err) == txcontext.Unknown:
		return forward.Answer{Outcome: forward.Unknown}
	case err != nil || res.ID == waltz.None || res.AlreadyDone:
		return c.notDoneHere(err)
	}

	contended := c.ticket != nil && c.ticket.MetOthers()
	return forward.Answer{
		Outcome: forward.Committed, ID: res.ID, Mark: res.Mark, Attempts: res.Attempts, Contended: contended,
		Header: c.last.Kind.Header, Value: value,
	}
}

// notDoneHere answers a forwarded request that has committed nothing. If the caller's instance decided the
// surplus of a lane, it would only compete for the same rows. But it may have the memory that is missing here.
func (c *call) notDoneHere(err error) forward.Answer {
	if errors.Is(err, admission.ErrOverloaded) && !errors.Is(err, admission.ErrMemory) {
		return forward.Answer{Outcome: forward.Refused, Saturated: c.visit.cause}
	}
	return forward.Answer{Outcome: forward.NotDone}
}

// limit returns a context that ends at the deadline, when the caller's instance takes over. But a request without a key
// can't be decided again, so it waits up to requestMax for the outcome of an append.
func (f *forwarded) limit(life context.Context, keyed bool, requestMax time.Duration) (context.Context, context.CancelFunc) {
	if keyed {
		return context.WithDeadline(life, f.deadline)
	}

	ctx, cancel := context.WithTimeout(life, requestMax)
	ctx, expire := context.WithCancelCause(ctx)
	late := time.AfterFunc(time.Until(f.deadline), func() {
		if !f.appending.Load() {
			expire(context.DeadlineExceeded)
		}
	})
	return ctx, func() {
		late.Stop()
		cancel()
	}
}

var errLeftToCaller = errors.New("the caller's instance must decide this request")

// beforeForwardedAppend completes a transaction, unless it must not be appended any more.
func (c *call) beforeForwardedAppend(tx *waltz.Transaction) error {
	from := c.forwarded
	if c.needsCaller.Load() || time.Now().After(from.deadline) {
		return errLeftToCaller
	}

	if len(tx.Locks)+len(from.trace) <= c.by.locksMax {
		tx.Locks = append(tx.Locks, from.trace...)
	}
	from.appending.Store(true)
	return nil
}

// requireCaller ends the execution of a forwarded decision. The function must not go on without what it has asked
// for, because it might then panic in another goroutine, which would end the process.
func (d *Decision) requireCaller() {
	d.needsCaller.Store(true)
	if d.forwarded != nil {
		panic(d.fail(errLeftToCaller))
	}
}

// watchedContext notices that a decision looks for a value in the context of its HTTP request.
type watchedContext struct {
	context.Context
	of *call
}

func (w watchedContext) Value(key any) any {
	w.of.needsCaller.Store(true)
	return w.Context.Value(key)
}
