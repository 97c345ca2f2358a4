package applier

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/applier/internal/lookup"
	"github.com/waltz-log/waltz/applier/internal/values"
	"github.com/waltz-log/waltz/internal/base/timely"
	"github.com/waltz-log/waltz/internal/decision"
	"github.com/waltz-log/waltz/internal/inflight"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// This file chooses the state on which an execution decides.
//
// If it can, an execution begins in memory, which knows the idempotency key and the values. Its snapshot is lazy, and
// begins with the first query. An execution that reads nothing but values has the memory's position as its basis.
//
// Any other one may have read the tables at several moments, also through connections of its own. None of those is
// older than the mark that the view knew before Execute. So the memory checks that nothing conflicts with its locks
// from that mark to the snapshot's, and the log checks from there on, with the snapshot's stamp. If the memory can't
// tell, the execution is repeated on a snapshot that begins before it.

// lazySnapshot is what an execution knows of a snapshot that begins with its first query.
type lazySnapshot struct {
	opening
	before PartitionStatus // as the view knew it before Execute
	wanted bool            // a query has asked for it
	begun  bool
	at     txcontext.State
}

// spoiled reports whether the snapshot has not begun, or does not follow from what the view knew before.
func (l *lazySnapshot) spoiled() bool {
	return !l.begun || l.at.Open > 0 || l.at.Epoch != l.before.Epoch || l.at.Mark < l.before.HighWaterMark
}

type executionKey struct{}

// claimExecution returns the execution that a snapshot is for. It returns nil for further snapshots that Execute takes.
func (a *engine) claimExecution(ctx context.Context, p waltz.Partition) *execution {
	e, _ := ctx.Value(executionKey{}).(*execution)
	if e == nil || e.g != a.guards || e.Partition != p || e.claimed.Swap(true) {
		return nil
	}
	return e
}

// snapshot calls read for the execution.
func (e *execution) snapshot(ctx context.Context, o opening, key string, read reader) error {
	if ran, err := e.inMemory(ctx, o, key, read); ran {
		return err
	}
	return e.early(ctx, o, key, func(ctx context.Context, s any, at txcontext.State) error {
		return read(e.begin(ctx, s, nil, nil), s, at)
	})
}

// awaitConnection keeps the contexts that have too little time left from using up the connections.
func (e *execution) awaitConnection(ctx context.Context) (timely.Permit, error) {
	return e.g.connections.Acquire(ctx, e.Ticket != nil && e.Ticket.HasTurn())
}

func (e *execution) early(ctx context.Context, o opening, key string, read reader) error {
	permit, err := e.awaitConnection(ctx)
	if err != nil {
		return err
	}
	defer permit.Release()
	return o.read(ctx, key, read)
}

// inMemory returns false if the execution must begin on the tables.
func (e *execution) inMemory(ctx context.Context, o opening, key string, read reader) (ran bool, err error) {
	a := o.a
	if a.memory == nil || e.Early || a.values != nil && !a.values.InMemory() {
		return false, nil
	}
	var permit timely.Permit
	defer permit.Release()
	if a.values == nil { // otherwise it would wait in its first query, and commits of that time could make it repeat
		if permit, err = e.awaitConnection(ctx); err != nil {
			return true, err
		}
	}
	before := o.snapshotStatus()
	if before.Open > 0 {
		return false, nil
	}

	tables := txcontext.State{Mark: before.HighWaterMark, Epoch: before.Epoch}
	return a.memory.Snapshot(ctx, e.Partition, key, tables, func(from values.Source, at txcontext.State) error {
		l := &lazySnapshot{opening: o, before: before}
		start := lookup.Start{
			Admit: func() (err error) {
				l.wanted = true
				if permit == (timely.Permit{}) {
					permit, err = e.awaitConnection(ctx)
				}
				return err
			},
			Accept: func(state txcontext.State) error {
				err := o.note(state)
				l.at, l.begun = state, err == nil
				return err
			},
		}

		at.Epoch = before.Epoch
		return a.readLazily(ctx, o.ref, start, func(ctx context.Context, s any) error { return read(e.begin(ctx, s, l, from), s, at) })
	})
}

// begin returns the context for Execute. A view may call that several times, and only the last call counts.
func (e *execution) begin(ctx context.Context, s any, l *lazySnapshot, from values.Source) context.Context {
	e.attempt = attempt{lazy: l}
	e.decided.Queries = nil
	a := e.g.a
	if a.values == nil {
		return ctx
	}

	e.reads = &values.Reads{Set: a.values, Conn: a.connOf(s), Partition: e.Partition, Memory: from, Ticket: e.Ticket}
	return values.WithReader(ctx, e.reads)
}

var errWrapped = errors.New("a view with values must get the context of its runner: pass the runner the view itself, or let the wrapper's Snapshot pass its context on")

// Derive implements [decision.Execution].
func (e *execution) Derive(ctx context.Context, tx *waltz.Transaction, executed error, b *decision.Basis) error {
	var failed error
	if e.reads != nil {
		e.readValues, failed = e.reads.End()
	} else if e.g.a.values != nil {
		return errWrapped
	}

	if l := e.lazy; l != nil {
		if l.wanted && l.spoiled() {
			return decision.ErrRepeat
		}
		switch {
		case e.needsTables(tx, executed, b):
			b.Oldest = l.before.HighWaterMark
		case executed != nil && !errors.Is(executed, inflight.ErrWait):
			// Execute may have read the tables through a connection of its own, and declined before it took its locks.
			b.Oldest = l.before.HighWaterMark
			b.InMemory = e.g.a.WaitFor
		default:
			b.InMemory = e.g.a.memory.WaitFor
		}
	}
	if e.reads == nil {
		return executed
	}
	if failed != nil {
		return failed
	}

	if executed == nil {
		executed = e.deriveChanges(ctx, tx, b)
	} else {
		_ = e.reads.Derive(ctx, nil, b) // without changes, it can't fail
	}
	return e.checkValues(executed, b)
}

// needsTables reports whether a lazy execution may depend on the tables.
func (e *execution) needsTables(tx *waltz.Transaction, executed error, b *decision.Basis) bool {
	if e.queried != "" || slices.ContainsFunc(tx.Locks, func(l waltz.Lock) bool { return l.Mode.Checks() }) {
		return true
	}
	if !e.readValues {
		return e.lazy.wanted || executed != nil
	}
	return e.lazy.wanted && (executed != nil || e.lazy.at.Mark > b.Mark) // its queries were unguarded
}

func (e *execution) deriveChanges(ctx context.Context, tx *waltz.Transaction, b *decision.Basis) (err error) {
	defer recoverInto(&err)
	buckets, err := e.decode(tx)
	if err != nil {
		return err
	}
	changes, err := changesOf(buckets)
	if err != nil {
		return err
	}
	return e.reads.Derive(ctx, changes, b)
}

// checkValues returns why the values of an execution don't count, or else its result.
func (e *execution) checkValues(result error, b *decision.Basis) error {
	from := e.reads.Memory
	if from == nil || errors.Is(result, inflight.ErrWait) {
		return result
	}
	if from.Outdated() || !e.g.a.values.InMemory() {
		return decision.ErrRepeat
	}

	// The log checks no decline and no error, and no query has seen what is in flight.
	if (result != nil || b.InMemory == nil) && e.Ticket != nil && e.Ticket.Doubt() {
		return inflight.ErrWait
	}
	return result
}

// confirm moves the basis of a lazy execution that depends on the tables to its snapshot.
func (e *execution) confirm(ctx context.Context, tx *waltz.Transaction, b *decision.Basis) error {
	l := e.lazy
	if !l.wanted {
		err := e.early(ctx, l.opening, "", func(_ context.Context, _ any, at txcontext.State) error {
			l.at, l.begun = at, true
			return nil
		})
		if err != nil {
			return fmt.Errorf("read the high-water mark: %w", err)
		}
	}

	if len(b.Locks) == 0 || b.Mark <= l.at.Mark { // otherwise its values are newer than its snapshot
		b.Mark, b.Stamp = l.at.Mark, l.at.Stamp
	}
	if l.spoiled() || !e.g.a.memory.Unchanged(e.Partition, b.Oldest, waltz.End{ID: b.Mark, Stamp: b.Stamp}, slices.Concat(tx.Locks, b.Locks), tx.Key) {
		return decision.ErrRepeat
	}
	return nil
}
