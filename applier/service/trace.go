package service

import (
	"context"
	"errors"
	"time"

	"github.com/waltz-log/waltz/applier/internal/spans"
	"github.com/waltz-log/waltz/internal/inflight"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// Tracer gets the spans of a service. The function New of package applier/tracing returns one. The zero value is none.
type Tracer = spans.Tracer

// tracer is the Tracer of an open service. Without one it is nil, and its methods do nothing.
type tracer struct {
	spans.Recorder
	service string
	opened  time.Time
	applies []applies // for each partition
}

func newTracer(o *Options, partitions int) *tracer {
	recorder := spans.Unwrap(o.Tracer)
	if recorder == nil {
		return nil
	}
	return &tracer{recorder, o.Name, time.Now().Truncate(time.Microsecond), make([]applies, partitions)}
}

// callTrace is the span of a decision.
type callTrace struct {
	span     spans.Span
	attempts int
}

// startTrace starts the span of a decision. Defer leaveTrace, and call endTrace with the result.
func (c *call) startTrace(ctx context.Context, name string) context.Context {
	if c.by.tracer == nil {
		return ctx
	}
	ctx, span := c.by.tracer.Start(ctx, spans.Start{Operation: spans.Decide, Service: c.by.name, Name: name, Request: c.request})
	if span != nil {
		c.trace = &callTrace{span: span}
	}
	return ctx
}

func (c *call) endTrace(res txcontext.Result, err error) {
	if c.trace == nil {
		return
	}
	end := c.by.ending(c.partition, err)
	if err == nil {
		end.Partition, end.ID, end.AlreadyDone = res.Partition, res.ID, res.AlreadyDone
	}
	c.trace.span.End(end)
	c.trace = nil
}

// leaveTrace ends the span of a decision that has panicked.
func (c *call) leaveTrace() {
	if c.trace != nil {
		c.trace.span.End(panicked(c.partition))
	}
}

func panicked(p waltz.Partition) spans.End {
	return spans.End{Outcome: "panic", Failed: true, Partition: p, ID: waltz.None}
}

// ending describes an error by its code. Its text may have keys and data.
func (d *decider) ending(p waltz.Partition, err error) spans.End {
	code := d.codeOf(err)
	if errors.Is(err, errUnchanged) {
		code = CodeOK
	}
	return spans.End{Outcome: code.String(), Failed: code == CodeUnavailable || code == CodeUnknown || code == CodeInternal, Partition: p, ID: waltz.None}
}

// attempt executes the decision once.
func (c *call) attempt(ctx context.Context, from source, b *txcontext.Builder) error {
	if c.trace == nil {
		return c.execute(ctx, from, b)
	}
	c.trace.attempts++
	ctx, span := c.by.tracer.Start(ctx, spans.Start{Operation: spans.Attempt, Service: c.by.name, Attempt: c.trace.attempts})
	if span == nil {
		return c.execute(ctx, from, b)
	}
	end := panicked(c.partition)
	defer func() {
		if from.moved() { // whatever it has returned
			end.Outcome, end.Failed = again, false
		}
		span.End(end)
	}()
	err := c.execute(ctx, from, b)
	end = c.step(err)
	return err
}

// sendTraced appends a transaction that carries the context of its span, if there is room for that.
func (c *call) sendTraced(ctx context.Context, tx waltz.Transaction, changes []inflight.Change) (waltz.ID, error) {
	kind := c.by.program.ByHeader[tx.Header].Name
	ctx, span := c.by.tracer.Start(ctx, spans.Start{Operation: spans.Append, Service: c.by.name, Name: kind, Kind: kind})
	if span == nil {
		return c.send(ctx, tx, changes)
	}
	if carried, sampled := span.Carried(); sampled {
		if locks := carried.Locks(); len(tx.Locks)+len(locks) <= c.by.locksMax {
			tx.Locks = append(tx.Locks, locks...)
		}
	}
	id, err := c.send(ctx, tx, changes)
	end := c.step(err)
	if err == nil {
		end.ID = id
	}
	span.End(end)
	return id, err
}

// step describes the end of an attempt or of an append. It is no failure that the decision must be executed again.
func (c *call) step(err error) spans.End {
	end := spans.End{Outcome: again, Partition: c.partition, ID: waltz.None}
	if conflict, is := errors.AsType[*waltz.LockConflictError](err); is {
		end.Outcome, end.Winner = spans.Conflict, conflict.TransactionID
		return end
	}
	_, stale := errors.AsType[*waltz.StaleError](err)
	if _, waits := errors.AsType[waiting](err); stale || waits {
		return end
	}
	return c.by.ending(c.partition, err)
}

// waiting is an error of txcontext.Again.
type waiting interface {
	error
	Wait(ctx context.Context) error
}

// again is the outcome of a step after which the decision is executed again, because what it has read was too old.
const again = "again"

// outcomeFailed is the outcome of an apply or a reaction with an error. Nobody gets a code for those.
const outcomeFailed = "failed"

// traceReaction starts the span of one attempt of a reaction, in the trace of its cause. attempt counts from 1. Call
// end once.
func (e *environment) traceReaction(ctx context.Context, name string, cause *waltz.Committed, attempt int) (_ context.Context, end func(error)) {
	if e.tracer == nil {
		return ctx, func(error) {}
	}
	start, p, id := spans.Start{Operation: spans.React, Service: e.name, Name: name, Attempt: attempt, Cause: cause}, cause.Partition, cause.ID
	if k := e.program.ByHeader[cause.Header]; k != nil {
		start.Kind = k.Name
	}
	ctx, span := e.tracer.Start(ctx, start)
	if span == nil {
		return ctx, func(error) {}
	}
	return ctx, func(err error) {
		end := spans.End{Outcome: CodeOK.String(), Partition: p, ID: id}
		if err != nil {
			end.Outcome = outcomeFailed
			end.Failed = true
		}
		span.End(end)
	}
}
