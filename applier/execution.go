package applier

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/waltz-log/waltz/applier/internal/guard"
	"github.com/waltz-log/waltz/applier/internal/values"
	"github.com/waltz-log/waltz/applier/internal/witness"
	"github.com/waltz-log/waltz/internal/decision"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// execution implements [decision.Execution].
type execution struct {
	decision.Start
	g       *guards
	claimed atomic.Bool      // its snapshot is open
	witness *witness.Witness // nil unless it was sampled

	mu      sync.Mutex // a context may read further snapshots concurrently
	decided witness.Decision
	refusal error // of a table
	attempt
}

// attempt is the last call of Execute in an execution.
type attempt struct {
	queried    string        // its first query that needs a lock, or ""
	lazy       *lazySnapshot // nil if the snapshot has begun before
	reads      *values.Reads // nil unless the view has values
	readValues bool
	ownLock    bool     // it has taken a lock for read or write
	buckets    []bucket // with its transaction; nil until that was decoded
}

// queriesMax limits the queries of an execution that are repeated.
const queriesMax = 16

// Begin implements [decision.Guard].
func (g *guards) Begin(ctx context.Context, s decision.Start) (context.Context, decision.Execution) {
	if g.test != nil { // another program or the test itself may have changed the tables
		g.panel.Examine(ctx)
	}
	e := &execution{Start: s, g: g, decided: witness.Decision{Partition: s.Partition}}
	return guard.WithWatcher(context.WithValue(ctx, executionKey{}, e), e.watch), e
}

func (e *execution) watch(ctx context.Context, text string, args []any) error {
	err := e.g.tables.Query(text)
	e.mu.Lock()
	defer e.mu.Unlock()
	e.refusal = cmp.Or(e.refusal, err)
	if decision.IsUnguarded(ctx) || values.IsOwn(ctx) {
		return err
	}

	e.queried = cmp.Or(e.queried, text)
	if q, copied := witness.NewQuery(text, args); copied && len(e.decided.Queries) < queriesMax {
		e.decided.Queries = append(e.decided.Queries, q)
	}
	return err
}

// Judge implements [decision.Execution].
func (e *execution) Judge(ctx context.Context, tx *waltz.Transaction, b *decision.Basis) error {
	if e.refusal != nil {
		return e.refusal
	}
	if e.lazy != nil && b.InMemory == nil {
		if err := e.confirm(ctx, tx, b); err != nil {
			return err
		}
	}
	p := e.Partition
	discards, err := e.g.a.discardsAt(ctx, p, b.Epoch)
	if err != nil {
		return err
	}
	if discards.applied != waltz.None {
		return &txcontext.IncompleteError{Partition: p, Mark: discards.applied, AppliedVoid: true}
	}

	if e.queried == "" {
		return nil
	}
	e.ownLock = slices.ContainsFunc(tx.Locks, func(l waltz.Lock) bool { return l.Mode.Checks() })
	for _, lock := range slices.Concat(tx.Locks, b.Locks) {
		if lock.Mode.Checks() {
			e.decided.Locks = append(e.decided.Locks, lock.LockID)
		}
	}
	if len(e.g.a.partitions) > 1 {
		e.g.panel.ComparePartitions(e.decided)
	}
	return nil
}

// Admit implements [decision.Execution].
func (e *execution) Admit(ctx context.Context, tx *waltz.Transaction) error {
	e.decided.Kind = e.kindOf(tx)
	if e.queried != "" && !e.ownLock {
		return fmt.Errorf("%w: the decision for the kind %q has read %s: call Read or Write of the Builder; if it may use a stale result, pass txcontext.Unguarded(ctx) to the query",
			txcontext.ErrNoLock, e.decided.Kind, e.g.panel.Show(e.queried))
	}

	if err := e.g.checkKnown(ctx, tx); err != nil {
		return err
	}

	buckets, err := e.decode(tx)
	if err != nil {
		return err
	}
	if err := e.g.checkApplies(ctx, e.decided.Kind, e.asCommitted(tx), buckets); err != nil {
		return err
	}
	e.witness = e.g.panel.Sample(ctx, e.decided)
	return nil
}

func (e *execution) kindOf(tx *waltz.Transaction) string {
	if kind := e.g.a.handledKind(tx.Header); kind != "" {
		return kind
	}
	return fmt.Sprint(tx.Header)
}

func (e *execution) asCommitted(tx *waltz.Transaction) waltz.Committed {
	return waltz.Committed{Partition: e.Partition, Header: tx.Header, Key: tx.Key, Data: tx.Data, DataLen: len(tx.Data)}
}

// decode returns the execution's transaction as its handlers will get it.
func (e *execution) decode(tx *waltz.Transaction) (_ []bucket, err error) {
	if e.buckets == nil {
		e.buckets, err = e.g.a.decodeAlone(e.asCommitted(tx))
	}
	if err != nil {
		return nil, fmt.Errorf("the handler of the kind %q could not read this transaction, and the view would stop at it: %w", e.kindOf(tx), err)
	}
	return e.buckets, nil
}

// Committed implements [decision.Execution].
func (e *execution) Committed(ctx context.Context, id waltz.ID) {
	if e.witness != nil {
		e.g.panel.Add(e.witness)
	}
	if e.g.test != nil {
		e.g.examineAfter(ctx, e.decided.Partition, id)
	}
	e.g.panel.Wake()
}
