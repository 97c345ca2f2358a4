package takeover

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/base/partset"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/servicestate/fence"
	"github.com/waltz-log/waltz/internal/servicestate/horizon"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// Fences knows the records of a service that take its fence lock: those of the fence, and the last
// one of the horizon. It learns them from the transactions that the instance reads anyway, and asks
// the tables only about those that it has not seen. All methods may be called concurrently.
type Fences struct {
	program    fence.Terms
	log        Records
	tables     Snapshots
	lost       func() error
	partitions []partition
	set        partset.Set   // never nil
	changed    chan struct{} // has a token after a new record of the fence
	moved      chan struct{} // has a token after a new record of the horizon
}

// Records returns the reader of the records that a snapshot names.
type Records func(viewstate.Store) fence.Fetcher

// Snapshots is what [Fences] needs of the service's store.
type Snapshots interface {
	Snapshot(ctx context.Context, p waltz.Partition, key string, read func(context.Context, model.View, txcontext.State) error) error
	WaitFor(ctx context.Context, p waltz.Partition, id waltz.ID) error
	Transient(err error) bool
}

type partition struct {
	history atomic.Pointer[fence.History]
	horizon atomic.Pointer[horizon.Record]
	through atomic.Int64  // all records up to this transaction are known, and perhaps later ones
	mu      sync.Mutex    // for those who change the history
	loading chan struct{} // has a token while somebody asks the tables
}

// Options of [Fences].
type Options struct {
	Service    string
	Program    fence.Terms
	Partitions int
	Set        partset.Set // other partitions are ignored, because their own instances raise the fence there
	Records    Records
	Tables     Snapshots
	Lost       func() error // returns an error once the log may have lost known records
}

// NewFences returns the fences of a service as one of its programs sees them.
func NewFences(o Options) *Fences {
	f := &Fences{
		program: o.Program, log: o.Records, tables: o.Tables, lost: o.Lost,
		partitions: make([]partition, o.Partitions), set: o.Set.In(o.Partitions),
		changed: make(chan struct{}, 1), moved: make(chan struct{}, 1),
	}

	none := &fence.History{Service: o.Service}
	for i := range f.partitions {
		p := &f.partitions[i]
		p.history.Store(none)
		p.through.Store(int64(waltz.None))
		p.loading = make(chan struct{}, 1)
	}
	return f
}

// Changed has a token after a record of the fence has become known. It is for one receiver.
func (f *Fences) Changed() <-chan struct{} { return f.changed }

// Knows reports whether all records up to a transaction are known.
func (f *Fences) Knows(p waltz.Partition, id waltz.ID) bool {
	return waltz.ID(f.partitions[p].through.Load()) >= id
}

// History returns the records of a partition that are known.
func (f *Fences) History(p waltz.Partition) *fence.History { return f.partitions[p].history.Load() }

// Observe notes a transaction, and returns the terms under which it was committed. If earlier ones were
// not observed, it reads the tables until they have them, also through trouble that passes.
//
// It must not call WaitFor. The applier decodes while it holds the lock of its queue, and WaitFor may
// need that lock for the applier's status.
func (f *Fences) Observe(ctx context.Context, c *waltz.Committed) (*fence.Terms, error) {
	p := &f.partitions[c.Partition]
	for !f.Knows(c.Partition, c.ID-1) {
		err := f.loadOnce(ctx, c.Partition, c.ID-1)
		if f.Knows(c.Partition, c.ID-1) {
			break
		}
		if err != nil && !f.tables.Transient(err) && !errors.Is(err, waltz.ErrUnavailable) {
			return nil, err
		}
		if err := pause(ctx); err != nil {
			return nil, err
		}
	}
	if fence.Reserved(c.Key) {
		f.extend(p, p.history.Load().With(c))
	}
	if err := f.observeHorizon(p, c); err != nil {
		return nil, err
	}
	p.through.CompareAndSwap(int64(c.ID-1), int64(c.ID))
	return p.history.Load().At(c.ID), nil
}

// Reach waits until all records up to a transaction are known.
func (f *Fences) Reach(ctx context.Context, p waltz.Partition, id waltz.ID) error {
	for first := true; !f.Knows(p, id); first = false {
		if !first { // the snapshot was older than the mark that was waited for
			if err := pause(ctx); err != nil {
				return err
			}
		}
		if err := f.tables.WaitFor(ctx, p, id); err != nil {
			return err
		}
		if err := f.loadOnce(ctx, p, id); err != nil {
			return err
		}
	}
	return f.lost()
}

// loadOnce reads one snapshot, unless another caller has just learned enough. It does not wait for the
// applier, which may itself be waiting here.
func (f *Fences) loadOnce(ctx context.Context, n waltz.Partition, id waltz.ID) error {
	p := &f.partitions[n]
	select {
	case p.loading <- struct{}{}:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	defer func() { <-p.loading }()
	if f.Knows(n, id) {
		return nil
	}
	return f.tables.Snapshot(ctx, n, "", func(ctx context.Context, v model.View, at txcontext.State) error {
		return f.Load(ctx, v, n, at.Mark)
	})
}

// pause waits before the tables are asked again.
func pause(ctx context.Context) error { return retry.Sleep(ctx, 50*time.Millisecond) }

// Load reads the records of a partition from a snapshot, whose mark is given.
func (f *Fences) Load(ctx context.Context, v model.View, n waltz.Partition, mark waltz.ID) error {
	p := &f.partitions[n]
	state := viewstate.On(v.Conn(), v.Dialect)
	history, err := p.history.Load().Load(ctx, state, f.log(state), n)
	if err != nil {
		return err
	}
	f.extend(p, history)
	if err := f.loadHorizon(ctx, state, n, history); err != nil {
		return err
	}
	for {
		through := p.through.Load()
		if through >= int64(mark) || p.through.CompareAndSwap(through, int64(mark)) {
			return nil
		}
	}
}

// extend adopts a history if it is longer. Of two histories of a partition, one begins with the other.
func (f *Fences) extend(p *partition, h *fence.History) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(h.Entries) > len(p.history.Load().Entries) {
		p.history.Store(h)
		parallel.Wake(f.changed)
	}
}
