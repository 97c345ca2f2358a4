package lookup

import (
	"context"

	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/txcontext"
)

// Opener is a driver.Database that sends the queries which judge a snapshot in one round trip.
type Opener[S any] interface {
	// OpenSnapshot calls read once, after the opening has accepted a snapshot. Otherwise it returns the opening's error.
	OpenSnapshot(ctx context.Context, o Opening[S], read func(context.Context, S) error) error
}

// Opening finds a snapshot that may be read.
type Opening[S any] interface {
	// Open calls begin until a snapshot is accepted, or it gives up. Each call begins a new snapshot, and returns
	// the result of AcceptBatch, or that of Accept if checks is nil. If the batch can't be sent, the error is
	// [sqltable.ErrNotInBatch]. After an error, the driver holds no connection.
	Open(ctx context.Context, begin func(checks *sqltable.Batch) error) error
	// AcceptBatch judges a snapshot by the rows of a batch.
	AcceptBatch(ctx context.Context, checks *sqltable.Batch) error
	// Accept judges a snapshot with any queries.
	Accept(ctx context.Context, s S) error
}

// Observer tells an applier of the marks in a snapshot that it has not begun itself. It returns the state of each
// partition, by number.
type Observer func(marks []viewstate.State) ([]txcontext.State, error)
