package view

import (
	"context"
	"database/sql"
	"errors"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/memory"
	"github.com/waltz-log/waltz/examples/ledger/ledger"
	"github.com/waltz-log/waltz/migrations"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// Name is the name of the ledger's view in its database.
const Name = "ledger"

// View is the ledger's view in a database of any kind. It applies the log, and transaction
// contexts read from it. All methods may be called concurrently.
type View interface {
	memory.Tables[Snapshot]
	// Run, Name and HighWaterMark are the applier's.
	Run(ctx context.Context) error
	Name() string
	HighWaterMark(ctx context.Context, p waltz.Partition) (waltz.ID, error)
	// Fault returns what the database says about an error. It returns false if the error does
	// not come from the database.
	Fault(err error) (applier.Fault, bool)
	// Ask returns a Querier for the current state of the database. Two queries may see
	// different states.
	Ask() Querier
	// HasPending reports whether the tables of the ledger or of Waltz have another version than
	// the one that this program needs.
	HasPending(ctx context.Context) (bool, error)
	// Close ends Run and closes the database.
	Close() error
}

// Snapshot is one state of the view. It is valid until the function that got it returns.
type Snapshot struct{ Querier }

// native is a view that uses the applier of its kind of database.
type native[Tx, S any] struct {
	*applier.Applier[Tx, S]
	kind *kind
	db   *sql.DB
	ask  func(S) Querier
}

// Snapshot implements txcontext.View.
func (v native[Tx, S]) Snapshot(ctx context.Context, p waltz.Partition, key string, read func(context.Context, Snapshot, txcontext.State) error) error {
	return v.Applier.Snapshot(ctx, p, key, func(ctx context.Context, s S, at txcontext.State) error {
		return read(ctx, Snapshot{v.ask(s)}, at)
	})
}

func (v native[Tx, S]) Fault(err error) (applier.Fault, bool) { return v.Database().Fault(err) }

func (v native[Tx, S]) Ask() Querier { return v.kind.asks(v.db) }

func (v native[Tx, S]) HasPending(ctx context.Context) (bool, error) {
	framework, err := migrations.New(v.db, v.kind.framework, migrations.Options{})
	if err != nil {
		return false, err
	}
	if err := framework.Check(ctx); err != nil {
		if _, is := errors.AsType[*migrations.SchemaError](err); is {
			return true, nil
		}
		return false, err
	}

	err = v.kind.program().Check(ctx, v.db)
	if errors.Is(err, migrations.ErrPending) {
		return true, nil
	}
	return false, err
}

func (v native[Tx, S]) Close() error { return errors.Join(v.Applier.Close(), v.db.Close()) }

// handlers returns the handlers of the ledger's entries. The tables don't depend on the order
// between kinds, so each handler is called only once for a batch.
func handlers[Tx any](write func(ctx context.Context, tx Tx, records []waltz.Record[ledger.Entry], b *batch) error) (all []applier.Handler[Tx]) {
	for _, k := range ledger.Kinds() {
		all = append(all, applier.Keyed(applier.Unordered(applier.OnBatch(k, func(ctx context.Context, tx Tx, records []waltz.Record[ledger.Entry]) error {
			return wrap(write(ctx, tx, records, fold(records)), "apply %d entries", len(records))
		})), keys))
	}
	return all
}

// keys returns the customers' accounts that an entry changes, for PolicyQuarantineKey.
// It leaves out the bank's own accounts. Otherwise all entries would wait behind one dead
// letter. This is safe, because the tables only hold sums for these accounts, and a sum does
// not depend on the order.
func keys(r waltz.Record[ledger.Entry]) (all []string) {
	for _, a := range []ledger.Account{r.Value.From, r.Value.To, r.Value.Account} {
		if a.IsCustomer() {
			all = append(all, a.String())
		}
	}
	return all
}

// StopAtWait returns a hook for a command that must end instead of waiting for a release that knows a transaction.
// The cause that it gives to stop is an [applier.ErrOutdated].
func StopAtWait(stop context.CancelCauseFunc) func(applier.PartitionStatus) {
	return func(p applier.PartitionStatus) {
		if p.State == applier.StateWaiting {
			stop(p.Err)
		}
	}
}
