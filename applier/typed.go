package applier

import (
	"context"
	"errors"
	"slices"

	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/applier/internal/lookup"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// Applier applies a log to one database. Transaction contexts can read its view,
// because it implements txcontext.View. Use the function Open of the database's
// package to make one. All methods may be called concurrently.
type Applier[Tx, S any] struct {
	*engine
	typed driver.Database[Tx, S]
}

// Open opens a view on a database. Applications use the function Open of the
// database's package instead.
//
// Open checks the options and that the view belongs to this log. It inserts the marks
// of partitions that have none. The applier closes db, even if Open fails. Errors are
// mistakes in options or handlers, [ErrOtherLog], [ErrOtherSet], [ErrInconsistent], [ErrLateHandler],
// [ErrSecondVersion], and those of the database.
//
// If the log was restored from the view's log, the view continues with it: see [Descendant].
// If the view has more than was restored, the error is [ErrDiverged].
func Open[Tx, S any](ctx context.Context, log Log, db driver.Database[Tx, S], o Options, handlers ...Handler[Tx]) (*Applier[Tx, S], error) {
	all := make([]handler, len(handlers))
	for i, h := range handlers {
		all[i] = h.handler
		if slices.ContainsFunc(all[:i], h.checksLike) { // one check of a transaction's fields is enough
			all[i].shape = nil
		}
	}

	e, err := open(ctx, log, db, withoutTypes(db), o, all)
	if err != nil {
		return nil, errors.Join(err, db.Close())
	}
	return &Applier[Tx, S]{engine: e, typed: db}, nil
}

func withoutTypes[Tx, S any](db driver.Database[Tx, S]) untyped {
	methods := untyped{
		applyStep: func(ctx context.Context, s *driver.Step[any]) error {
			return db.Apply(ctx, &driver.Step[Tx]{Change: s.Change, Work: func(ctx context.Context, tx Tx) error { return s.Work(ctx, tx) }})
		},
		aside: func(ctx context.Context, work workFunc) error {
			return db.Aside(ctx, false, func(ctx context.Context, tx Tx) error { return work(ctx, tx) })
		},
		readEarly: func(ctx context.Context, r driver.Ref, key string, read reader) error {
			return db.Snapshot(ctx, r, key, func(ctx context.Context, s S, at txcontext.State) error { return read(ctx, s, at) })
		},
	}

	if lazy, can := db.(lookup.Lazy[S]); can {
		methods.snapshotsMax = lazy.SnapshotsMax()
		methods.readLazily = func(ctx context.Context, r driver.Ref, start lookup.Start, read func(context.Context, any) error) error {
			return lazy.LazySnapshot(ctx, r, start, func(ctx context.Context, s S) error { return read(ctx, s) })
		}
	}
	return methods
}

// Database returns the database of the view, for tools that need more than the
// methods of Applier.
func (a *Applier[Tx, S]) Database() driver.Database[Tx, S] { return a.typed }

// Snapshot calls read once, with one consistent, read-only state of the view. s must
// not be used after read has returned. Snapshot returns read's error unchanged.
//
// If a migration has changed a table under the snapshot, the query fails, and Snapshot returns
// [txcontext.ErrSchemaChanged] whatever read returns. Call Snapshot again then.
//
// at describes the state of partition p. The snapshot has exactly the transactions
// from 0 to at.Mark, except for at.Open of them (I7). If key is not "", at.Done is
// the transaction with this idempotency key.
//
// read can also read data of other partitions. But it does not get their marks, and
// no lock protects that data.
//
// If the view has transactions that the log has lost, the error is [ErrDiverged]. To find
// that out, Snapshot waits until the log has answered once since Open.
//
// While this instance waits before a transaction that its release does not know, so does Snapshot. If ctx
// ends first, the error wraps an [*OutdatedError].
func (a *Applier[Tx, S]) Snapshot(ctx context.Context, p waltz.Partition, key string, read func(ctx context.Context, s S, at txcontext.State) error) error {
	return a.snapshot(ctx, p, key, func(ctx context.Context, s any, at txcontext.State) error { return read(ctx, handleOf[S](s), at) })
}

// Lookups is for the packages memory and service. It returns a function that reads a snapshot in one round
// trip, or nil if the database's driver has none. It also returns nil unless view is a itself, because a type that
// embeds the applier may have a Snapshot of its own.
func (a *Applier[Tx, S]) Lookups(view any) lookup.Func {
	if view != any(a) {
		return nil
	}
	return a.lookups()
}
