package expiry

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/waltz-log/waltz/applier/service/internal/applying/store"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/running/warnings"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/servicestate/copies"
	"github.com/waltz-log/waltz/internal/servicestate/horizon"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// Options of a [Keeper].
type Options struct {
	Service   string
	Signature model.Signature
	Log       *waltz.Client
	Tables    *store.Store
	Horizons  Horizons
	Fence     Fence
	// IsRequest reports whether a transaction is proven to come from a request with a key.
	IsRequest func(c *waltz.Committed) bool
	Logger    *warnings.Log

	// For is how long keys are kept at least. With 0, the instance does not move the horizon.
	For       time.Duration
	Now       func() time.Time
	LookEvery time.Duration // how soon it must be noticed that this clock was set
	// Settable says that a test sets the clock, so that its jumps count as time that has passed.
	Settable bool
	// Held says that an operator may be repairing a restore, and needs the keys as they are. The
	// instance appends nothing. It only warns of what the restore may have lost.
	Held bool
	// Paused reports whether the horizon must not move for now. It may be nil.
	Paused func() bool
}

// Horizons is what the instance knows of the records.
type Horizons interface {
	// Horizon returns the last record of a partition that is known, or nil.
	Horizon(p waltz.Partition) *horizon.Record
	// Reach waits until all records up to a transaction are known.
	Reach(ctx context.Context, p waltz.Partition, id waltz.ID) error
	// Moved has a token after a record has become known.
	Moved() <-chan struct{}
}

// Fence says whether the instance may append.
type Fence interface {
	// Await waits until the instance has done what must come before its first decision.
	Await(ctx context.Context) error
	// Admit returns an error unless the known records of a partition admit the instance.
	Admit(p waltz.Partition) error
}

// Keeper looks after the expiry of keys in one instance. All methods may be called concurrently.
type Keeper struct {
	Options
	intact []atomic.Pointer[intact] // for each partition
}

// intact is the last intact record of a partition, as of its last record.
type intact struct{ last, record *horizon.Record }

// New returns a keeper. It reads nothing yet.
func New(o Options) *Keeper {
	return &Keeper{Options: o, intact: make([]atomic.Pointer[intact], o.Log.Partitions())}
}

// Run moves the horizon and deletes expired keys, until ctx ends. Trouble is logged, and the work
// is tried again.
func (k *Keeper) Run(ctx context.Context) {
	var moving sync.WaitGroup
	defer moving.Wait()
	if k.For > 0 {
		moving.Go(func() { newMover(k).run(ctx) })
	}
	k.sweepAll(ctx)
}

// Settled returns up to which cause the tasks of a lane may have lost their keys, or None. Each of
// them has an outcome in this log, or is a dead letter. It knows the records up to a transaction.
func (k *Keeper) Settled(ctx context.Context, l reaction.Lane, through waltz.ID) (waltz.ID, error) {
	if err := k.Horizons.Reach(ctx, l.Partition, through); err != nil {
		return waltz.None, err
	}
	r, err := k.lastIntact(ctx, l.Partition)
	return r.Settled(l.Reaction), err
}

// lastIntact returns the last intact record of a partition that is known, or nil.
func (k *Keeper) lastIntact(ctx context.Context, p waltz.Partition) (*horizon.Record, error) {
	last := k.Horizons.Horizon(p)
	if last == nil || last.Log == k.Log.LogID() {
		return last, nil
	}
	if known := k.intact[p].Load(); known != nil && known.last == last {
		return known.record, nil
	}
	var found *horizon.Record
	err := k.readAt(ctx, p, last.ID, func(ctx context.Context, v model.View) (err error) {
		// The view's own last record counts, because it may have deleted the keys of earlier ones.
		found, err = k.reader(v).LastIntact(ctx, k.Log, p)
		return err
	})
	if err == nil {
		k.intact[p].Store(&intact{last, found})
	}
	return found, err
}

func (k *Keeper) reader(v model.View) horizon.Reader {
	state := viewstate.On(v.Conn(), v.Dialect)
	return horizon.Reader{Service: k.Service, View: state, Log: copies.In(state, k.Service, k.Log)}
}

// retryLooks is after how many times LookEvery work that must wait is tried again.
const retryLooks = 30

func (k *Keeper) newJob(name string) *retry.Job {
	return &retry.Job{Name: name, Logger: k.Logger.Logger, Pauses: retry.Backoff{Min: 4 * k.LookEvery, Max: retryLooks * k.LookEvery}}
}

// readAt calls read with a snapshot that has a transaction.
func (k *Keeper) readAt(ctx context.Context, p waltz.Partition, id waltz.ID, read store.Work) error {
	if id != waltz.None { // waiting needs no connection
		if err := k.Tables.WaitFor(ctx, p, id); err != nil {
			return err
		}
	}
	return k.Tables.Borrow(ctx, func() error {
		return k.Tables.SnapshotAt(ctx, p, id, func(ctx context.Context, v model.View, _ txcontext.State) error {
			return read(ctx, v)
		})
	})
}
