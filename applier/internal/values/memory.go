package values

import (
	"context"

	"github.com/waltz-log/waltz/applier/internal/lookup"
	"github.com/waltz-log/waltz/applier/internal/rowtype"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// Memory follows the log for a view. It knows the values, the idempotency keys, and the locks of the last transactions.
// Package remember implements it, because package memory imports the applier. Its methods may be called concurrently.
type Memory interface {
	// Run follows the log until ctx ends.
	Run(ctx context.Context)
	// Snapshot calls read with a position that is not behind a state of the tables. If it can't do so now, it returns false instead.
	Snapshot(ctx context.Context, p waltz.Partition, key string, tables txcontext.State, read func(Source, txcontext.State) error) (bool, error)
	// WaitFor waits until snapshots show a transaction, or there are none.
	WaitFor(ctx context.Context, p waltz.Partition, id waltz.ID) error
	// Unchanged is like the method of memory.View.
	Unchanged(p waltz.Partition, after waltz.ID, upTo waltz.End, locks []waltz.Lock, key string) bool
	// Compare reports whether the memory agrees with some rows of a state of the tables, as far as it can tell.
	Compare(p waltz.Partition, at txcontext.State, t *Table, rows map[string]rowtype.Row) bool
	// Forget forgets all values.
	Forget()
}

// Source has the values at one position of the log.
type Source interface {
	Get(ctx context.Context, k Key) (rowtype.Row, error)
	// Era changes whenever the memory forgets its values. It is that of the beginning.
	Era() uint64
	// Outdated reports whether the era has ended.
	Outdated() bool
}

// Host is what a [Memory] needs of its applier.
type Host struct {
	Tables  []*Table
	Headers []waltz.Header // of the transactions that change them
	Changes func(c waltz.Committed) ([]Change, error)

	Dialect  sqldialect.Dialect
	Snapshot func(ctx context.Context, p waltz.Partition, key string, read func(context.Context, sqltable.Conn, txcontext.State) error) error
	LookUp   lookup.Func // may be nil

	// Differs is called if a value differs from its row, and Unlocked if a transaction has changed one without its lock.
	Differs  func(table string)
	Unlocked func(table string, h waltz.Header)
}
