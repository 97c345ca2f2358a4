// Package lookup reads a partition's high-water mark, idempotency keys and rows from one snapshot, in
// one round trip. A driver only says how a batch of queries is sent.
package lookup

import (
	"context"

	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// Request says what to read beside the mark.
type Request struct {
	Keys []string       // none twice
	Rows sqltable.Batch // with the queries that the caller has recorded
}

// Result is the answer to a [Request], whose batch has the rows.
type Result struct {
	txcontext.State
	Applied int64               // the counter in the row of the mark
	Found   map[string]waltz.ID // the transactions of those keys that the view has
}

// Database is a driver.Database that can answer a request.
type Database interface {
	LookUp(ctx context.Context, r driver.Ref, q *Request) (Result, error)
}

// Lazy is a driver.Database whose snapshots can begin with their first query, in its round trip.
type Lazy[S any] interface {
	// LazySnapshot calls read at once, and takes no connection unless that makes a query.
	LazySnapshot(ctx context.Context, r driver.Ref, start Start, read func(context.Context, S) error) error
	// SnapshotsMax returns how many snapshots can have a connection at once.
	SnapshotsMax() int
}

// Start is the beginning of a lazy snapshot. If one of its functions returns an error, all queries fail.
type Start struct {
	Key string // an idempotency key to look up, or ""
	// Admit is called before the snapshot takes a connection. It may be nil.
	Admit func() error
	// Accept is called before the first query has a result.
	Accept func(txcontext.State) error
}

// Wait calls Admit, if there is one.
func (s Start) Wait() error {
	if s.Admit == nil {
		return nil
	}
	return s.Admit()
}

// Func answers a request about a partition of one view.
type Func func(ctx context.Context, p waltz.Partition, q *Request) (Result, error)

// Gatherer is a view that reads keys and rows together. Its EachKey has no query open while it calls back.
type Gatherer[S any] interface {
	// Gather is like Snapshot of txcontext.View, for any number of keys. It returns the transactions of those that
	// it finds. read must follow the rules of [sqltable.Batch], and only its last call counts.
	Gather(ctx context.Context, p waltz.Partition, keys []string, read func(context.Context, S, txcontext.State) error) (map[string]waltz.ID, error)
}
