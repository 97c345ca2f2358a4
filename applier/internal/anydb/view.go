package anydb

import (
	"context"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/internal/lookup"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// Handler gets all transactions. Its fields are the arguments of [applier.OnHeaders] and [applier.Handler.Watching].
type Handler struct {
	Decode   func(c waltz.Committed) (any, error)
	Apply    func(ctx context.Context, tx SQL, batch []any) error
	Keys     func(decoded any) []string
	Watching map[waltz.Header]string
}

// Applier has the methods of an *applier.Applier that don't depend on its adapter.
type Applier interface {
	Run(ctx context.Context) error
	Close() error
	Status() []applier.PartitionStatus
	Epoch(p waltz.Partition) int64
	WaitFor(ctx context.Context, p waltz.Partition, id waltz.ID) error
	HighWaterMark(ctx context.Context, p waltz.Partition) (waltz.ID, error)
	Letters(ctx context.Context, p waltz.Partition, q applier.LetterQuery) ([]applier.Letter, error)
	Discard(ctx context.Context, p waltz.Partition, id waltz.ID, reason string) (bool, error)
	IsVoid(ctx context.Context, p waltz.Partition, epoch int64, id waltz.ID) (bool, error)
	ReportGap(ctx context.Context, p waltz.Partition) error
}

// Work is what an SQL transaction or a snapshot is used for.
type Work = func(ctx context.Context, tx SQL) error

// Reader reads one snapshot. at describes one partition in it.
type Reader = func(ctx context.Context, snapshot SQL, at txcontext.State) error

// View is an open applier, whose handles are all an [SQL].
type View struct {
	Applier    Applier
	Driver     any // the applier's driver.Database
	Partitions []waltz.Partition
	Fault      func(err error) (applier.Fault, bool)
	Snapshot   func(ctx context.Context, p waltz.Partition, key string, read Reader) error
	Announce   func(ctx context.Context) (lookup.Observer, error)
	Aside      func(ctx context.Context, keep bool, work Work) error

	// Each of these is nil if the driver can't do it.
	LookUp       lookup.Func
	OpenSnapshot func(ctx context.Context, o lookup.Opening[SQL], read Work) error
}

func (d Driver[W, R]) openView(ctx context.Context, log applier.Log, o applier.Options, h Handler) (*View, error) {
	apply := func(ctx context.Context, tx W, batch []any) error { return h.Apply(ctx, d.Write(tx), batch) }
	a, err := d.OpenView(ctx, log, d.Address, o, applier.OnHeaders(nil, h.Decode, apply, h.Keys).Watching(h.Watching))
	if err != nil {
		return nil, err
	}

	v := &View{Applier: a, Driver: a.Database(), Partitions: a.Partitions(), Fault: a.Database().Fault, Announce: a.Announce, LookUp: a.Lookups(a)}
	v.Snapshot = func(ctx context.Context, p waltz.Partition, key string, read Reader) error {
		return a.Snapshot(ctx, p, key, func(ctx context.Context, r R, at txcontext.State) error { return read(ctx, d.Read(r), at) })
	}
	if db, can := a.Database().(lookup.Opener[R]); can {
		v.OpenSnapshot = func(ctx context.Context, o lookup.Opening[SQL], read Work) error {
			return db.OpenSnapshot(ctx, opening[R]{o, d.Read}, func(ctx context.Context, r R) error { return read(ctx, d.Read(r)) })
		}
	}
	v.Aside = func(ctx context.Context, keep bool, work Work) error {
		return a.Database().Aside(ctx, keep, func(ctx context.Context, tx W) error { return work(ctx, d.Write(tx)) })
	}
	return v, nil
}

// opening lets a driver pass its own type of snapshots to an opening.
type opening[R any] struct {
	lookup.Opening[SQL]
	read func(R) SQL
}

// Accept implements [lookup.Opening].
func (o opening[R]) Accept(ctx context.Context, snapshot R) error {
	return o.Opening.Accept(ctx, o.read(snapshot))
}
