package applier

import (
	"cmp"
	"context"
	"fmt"
	"sync"

	"github.com/waltz-log/waltz/applier/internal/guard"
	"github.com/waltz-log/waltz/applier/internal/witness"
	"github.com/waltz-log/waltz/internal/decision"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// execution implements [decision.Execution].
type execution struct {
	g       *guards
	witness *witness.Witness // nil unless it was sampled

	mu      sync.Mutex // a context may read further snapshots concurrently
	decided witness.Decision
	queried string // its first query that needs a lock, or ""
	refusal error  // of a table
}

// queriesMax limits the queries of an execution that are repeated.
const queriesMax = 16

// Begin implements [decision.Guard].
func (g *guards) Begin(ctx context.Context, p waltz.Partition) (context.Context, decision.Execution) {
	if g.test != nil { // another program or the test itself may have changed the tables
		g.panel.Examine(ctx)
	}
	e := &execution{g: g, decided: witness.Decision{Partition: p}}
	return guard.WithWatcher(ctx, e.watch), e
}

func (e *execution) watch(ctx context.Context, text string, args []any) error {
	err := e.g.tables.Query(text)
	e.mu.Lock()
	defer e.mu.Unlock()
	e.refusal = cmp.Or(e.refusal, err)
	if decision.IsUnguarded(ctx) {
		return err
	}

	e.queried = cmp.Or(e.queried, text)
	if q, copied := witness.NewQuery(text, args); copied && len(e.decided.Queries) < queriesMax {
		e.decided.Queries = append(e.decided.Queries, q)
	}
	return err
}

// Judge implements [decision.Execution].
func (e *execution) Judge(ctx context.Context, epoch int64, locks []waltz.Lock) error {
	if e.refusal != nil {
		return e.refusal
	}
	p := e.decided.Partition
	discards, err := e.g.discardsAt(ctx, p, epoch)
	if err != nil {
		return err
	}
	if discards.applied != waltz.None {
		return &txcontext.IncompleteError{Partition: p, Mark: discards.applied, AppliedVoid: true}
	}

	if e.queried == "" {
		return nil
	}
	for _, lock := range locks {
		if lock.Mode != waltz.LockAppend {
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
	e.decided.Kind = cmp.Or(e.g.a.handledKind(tx.Header), fmt.Sprint(tx.Header))
	if e.queried != "" && len(e.decided.Locks) == 0 {
		return fmt.Errorf("%w: the decision for the kind %q has read %s: call Read or Write of the Builder; if it may use a stale result, pass txcontext.Unguarded(ctx) to the query",
			txcontext.ErrNoLock, e.decided.Kind, e.g.panel.Show(e.queried))
	}

	if err := e.g.checkKnown(ctx, tx); err != nil {
		return err
	}

	c := waltz.Committed{Partition: e.decided.Partition, Header: tx.Header, Key: tx.Key, Data: tx.Data, DataLen: len(tx.Data)}
	if err := e.g.checkApplies(ctx, e.decided.Kind, c); err != nil {
		return err
	}
	e.witness = e.g.panel.Sample(ctx, e.decided)
	return nil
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
