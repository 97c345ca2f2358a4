package service

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/internal/spans"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/waltz"
)

// applies are the spans of the SQL transaction that a partition is in. They end when it does, because a statement may
// fail as late as the commit.
type applies struct {
	mu     sync.Mutex
	open   []applySpan // in the order of the log
	size   int         // number of all transactions in it
	last   waltz.ID    // of those
	unseen waltz.ID    // the tables have had all transactions below it
}

type applySpan struct {
	spans.Span
	id waltz.ID
}

// applying starts a span for each new transaction of a batch that carries a trace. One from before Open is not new, and
// neither is one that the tables have had already. So a rebuild makes no spans.
func (t *tracer) applying(ctx context.Context, batch []*model.Transaction) {
	if t == nil || batch[0].Committed.Stamp == 0 { // a dead letter is retried, and has lost its locks
		return
	}
	p := batch[0].Committed.Partition
	a := &t.applies[p]
	a.mu.Lock()
	defer a.mu.Unlock()
	if batch[0].Committed.ID <= a.last {
		a.failLocked(p)
	}
	a.size, a.last = a.size+len(batch), batch[len(batch)-1].Committed.ID
	for _, d := range batch {
		if d.Kind == nil || d.Committed.ID < a.unseen || d.Committed.Time.Before(t.opened) {
			continue
		}
		if _, traced := d.Committed.TraceContext(); !traced {
			continue
		}
		if _, span := t.Start(ctx, spans.Start{Operation: spans.Apply, Service: t.service, Name: d.Kind.Name, Kind: d.Kind.Name, Cause: &d.Committed}); span != nil {
			a.open = append(a.open, applySpan{span, d.Committed.ID})
		}
	}
}

// within returns the context for the own SQL of a transaction.
func (t *tracer) within(ctx context.Context, c *waltz.Committed) context.Context {
	if t == nil {
		return ctx
	}
	a := &t.applies[c.Partition]
	a.mu.Lock()
	defer a.mu.Unlock()
	if i, found := slices.BinarySearchFunc(a.open, c.ID, func(s applySpan, id waltz.ID) int { return cmp.Compare(s.id, id) }); found {
		return a.open[i].Into(ctx)
	}
	return ctx
}

// rolledBack is the outcome of a transaction that is not to blame. It is applied again, perhaps by another instance.
const rolledBack = "rolled_back"

// failLocked ends the spans of an SQL transaction that has failed. The applier divides it until the cause stands alone.
func (a *applies) failLocked(p waltz.Partition) {
	if a.size == 1 {
		a.endLocked(spans.End{Outcome: outcomeFailed, Failed: true, Partition: p})
	}
	a.endLocked(spans.End{Outcome: rolledBack, Partition: p})
}

func (a *applies) endLocked(e spans.End) {
	for _, s := range a.open {
		e.ID = s.id
		s.End(e)
	}
	a.open, a.size = nil, 0
}

// ended ends the spans of a partition, as failed if outcome is "". mark is that of the tables, or waltz.None.
func (t *tracer) ended(p waltz.Partition, mark waltz.ID, outcome string) {
	a := &t.applies[p]
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.unseen = max(a.unseen, mark+1); outcome == "" {
		a.failLocked(p)
	}
	a.endLocked(spans.End{Outcome: outcome, Partition: p})
}

// watching returns options whose hooks also tell the tracer how SQL transactions end.
func (t *tracer) watching(o applier.Options) applier.Options {
	if t == nil {
		return o
	}
	own := o.Hooks
	o.Hooks.Applied = func(p waltz.Partition, transactions int, mark waltz.ID, took time.Duration) {
		if transactions > 0 {
			t.ended(p, mark, CodeOK.String())
		} else { // the mark has moved up to the one that fails, or past it
			t.ended(p, mark, "")
		}
		if own.Applied != nil {
			own.Applied(p, transactions, mark, took)
		}
	}
	o.Hooks.Lost = func(p waltz.Partition, mark waltz.ID) {
		if t.ended(p, mark, rolledBack); own.Lost != nil {
			own.Lost(p, mark)
		}
	}
	o.Hooks.Retrying = func(p waltz.Partition, f applier.Fault, pause time.Duration) {
		if t.ended(p, waltz.None, ""); own.Retrying != nil {
			own.Retrying(p, f, pause)
		}
	}
	return o
}

// stopped ends the spans that are open when the applier has returned err.
func (t *tracer) stopped(err error) {
	if t == nil {
		return
	}
	outcome := rolledBack
	if err != nil {
		outcome = ""
	}
	for p := range t.applies {
		t.ended(waltz.Partition(p), waltz.None, outcome)
	}
}
