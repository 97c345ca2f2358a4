// Package decision connects a runner of transaction contexts with the guards of its view. Only the view sees the
// queries and the tables, and only the runner sees the locks.
package decision

import (
	"context"
	"errors"

	"github.com/waltz-log/waltz/internal/inflight"
	"github.com/waltz-log/waltz/waltz"
)

// Guarded is a view with guards. An applier is one, and so is each type that embeds it.
type Guarded interface{ Guard() Guard }

// Guard checks the decisions on one view. Its methods may be called concurrently.
type Guard interface {
	// Name returns the name of the view, which stands for the program.
	Name() string
	// Handles reports whether the view has, or has had, a handler for a kind.
	Handles(h waltz.Header) bool
	// IsVoid reports whether a transaction was declared void or discarded, in a snapshot with some epoch.
	IsVoid(ctx context.Context, p waltz.Partition, epoch int64, id waltz.ID) (bool, error)
	// Begin is called before each execution. The queries of snapshots with the returned context belong to it.
	Begin(ctx context.Context, s Start) (context.Context, Execution)
}

// Start describes an execution that is about to begin.
type Start struct {
	Partition waltz.Partition
	Ticket    *inflight.Ticket // nil if the run has none
	Early     bool             // the snapshot must begin before Execute, because the last execution has ended with ErrRepeat
}

// ErrRepeat means that an execution does not count, because its snapshot has begun too late.
var ErrRepeat = errors.New("the execution must be repeated on a snapshot that begins before it")

// Basis is what a decision depends on.
type Basis struct {
	// Mark, Stamp and Epoch describe the newest state that it has read.
	Mark  waltz.ID
	Stamp waltz.Stamp
	Epoch int64
	// Oldest is the mark of the oldest state that it may have read, also through connections of its own.
	Oldest waltz.ID

	// Locks and Changes are those of the values that it has read or changes.
	Locks   []waltz.Lock
	Changes []inflight.Change
	// InMemory is nil unless the decision depends on no table. Then it waits until the next execution sees a transaction.
	InMemory inflight.WaitFunc
}

// Execution is one execution of a transaction context.
type Execution interface {
	// Derive is called in the snapshot, with what Execute has built and returned. It completes a basis that has the
	// snapshot's state, and returns the error that counts.
	Derive(ctx context.Context, tx *waltz.Transaction, executed error, b *Basis) error
	// Judge returns why a decision does not count, whether it commits or declines. It may move the basis to a later state.
	Judge(ctx context.Context, tx *waltz.Transaction, b *Basis) error
	// Admit returns why the transaction must not be appended.
	Admit(ctx context.Context, tx *waltz.Transaction) error
	// Committed is called if the transaction was committed.
	Committed(ctx context.Context, id waltz.ID)
}

// GuardOf returns the guard of a view, or one that lets everything pass.
func GuardOf(view any) Guard {
	if v, has := view.(Guarded); has {
		return v.Guard()
	}
	return none{}
}

type none struct{}

func (none) Name() string                                            { return "" }
func (none) Handles(waltz.Header) bool                               { return true }
func (none) Judge(context.Context, *waltz.Transaction, *Basis) error { return nil }
func (none) Admit(context.Context, *waltz.Transaction) error         { return nil }
func (none) Committed(context.Context, waltz.ID)                     {}

func (none) IsVoid(context.Context, waltz.Partition, int64, waltz.ID) (bool, error) {
	return false, nil
}

func (none) Derive(_ context.Context, _ *waltz.Transaction, executed error, _ *Basis) error {
	return executed
}

func (none) Begin(ctx context.Context, _ Start) (context.Context, Execution) {
	return ctx, none{}
}

type unguardedKey struct{}

// Unguarded returns a context for queries that need no lock.
func Unguarded(ctx context.Context) context.Context {
	return context.WithValue(ctx, unguardedKey{}, true)
}

// IsUnguarded reports whether a context comes from [Unguarded].
func IsUnguarded(ctx context.Context) bool { return ctx.Value(unguardedKey{}) != nil }

// Test is the [waltz.Transport.Extension] of a log of package waltztest.
type Test interface {
	// Fail fails the test.
	Fail(text string)
	// FeedRuns reports whether views get new transactions.
	FeedRuns() bool
}
