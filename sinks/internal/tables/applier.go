package tables

import (
	"context"
	"errors"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/internal/sql/rowsecurity"
	"github.com/waltz-log/waltz/waltz"
)

// Applier is the [applier.Applier] of a version's tables, for any kind of database.
type Applier interface {
	Run(ctx context.Context) error
	Status() []applier.PartitionStatus
	WaitFor(ctx context.Context, p waltz.Partition, id waltz.ID) error
	Retry(ctx context.Context, p waltz.Partition, first, last waltz.ID) (applier.Retried, error)
	Close() error
}

// Batcher is a database that has only one writer at a time.
type Batcher interface {
	// BetweenBatches calls write while the batches wait.
	BetweenBatches(ctx context.Context, write func() error) error
}

// SoleWriter returns the database of an applier on SQLite. Otherwise it returns nil.
func SoleWriter(a Applier) Batcher {
	if view, is := a.(*sqlite.View); is {
		return view.Database().(Batcher)
	}
	return nil
}

// Begin takes the results of opening an applier, and moves the marks of a new version to start, which has
// a mark for each partition.
func Begin[Tx, S any](ctx context.Context, l Layout, a *applier.Applier[Tx, S], openErr error, start []int64) (Applier, error) {
	if openErr != nil {
		return nil, openErr
	}
	if db, can := a.Database().(interface{ GuardRows(*rowsecurity.Guards) }); can {
		db.GuardRows(l.rowGuards())
	}
	for _, p := range a.Partitions() {
		if err := a.StartAfter(ctx, p, waltz.ID(start[p])); err != nil {
			return nil, errors.Join(err, a.Close())
		}
	}
	return a, nil
}
