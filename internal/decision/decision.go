// Package decision connects a runner of transaction contexts with the guards of its view. Only the view sees the
// queries and the tables, and only the runner sees the locks.
package decision

import (
	"context"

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
	Begin(ctx context.Context, p waltz.Partition) (context.Context, Execution)
}

// Execution is one execution of a transaction context.
type Execution interface {
	// Judge returns why a decision does not count, whether it commits or declines. epoch is that of its snapshot.
	Judge(ctx context.Context, epoch int64, locks []waltz.Lock) error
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

func (none) Name() string                                     { return "" }
func (none) Handles(waltz.Header) bool                        { return true }
func (none) Judge(context.Context, int64, []waltz.Lock) error { return nil }
func (none) Admit(context.Context, *waltz.Transaction) error  { return nil }
func (none) Committed(context.Context, waltz.ID)              {}

func (none) IsVoid(context.Context, waltz.Partition, int64, waltz.ID) (bool, error) {
	return false, nil
}

func (none) Begin(ctx context.Context, _ waltz.Partition) (context.Context, Execution) {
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
