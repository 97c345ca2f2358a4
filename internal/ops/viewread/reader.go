package viewread

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sqldb"
)

// Reader reads the views of one sink or service. Its methods may be called concurrently.
type Reader struct {
	source  Source
	options Options
	db      *database
	watcher *watcher
	flights *flights
	recent  recent
	catalog atomic.Pointer[catalog] // of the last read
	fit     *fit
	skips   *skips
	voids   *voids

	verified *verified

	ctx      context.Context // ends with Close
	stop     context.CancelCauseFunc
	watching sync.WaitGroup
}

// Open returns a reader. It does not connect, and the sink or service need not exist yet.
func Open(s Source, o Options) (*Reader, error) {
	o, err := o.filled()
	if err != nil {
		return nil, err
	}
	kind, err := sqldb.DialectOf(s.DB)
	if err == nil {
		err = sqldb.With(s.DB, func(*sql.DB) error { return nil }) // it only reads the address
	}
	if err != nil {
		return nil, fmt.Errorf("the database of %s: %w", s.title(), err)
	}
	var own owner = &sink{Source: s}
	if s.Service {
		own = &service{Source: s, turn: make(chan struct{}, 1)}
	}
	pool := func(connections int) *database {
		return &database{source: s, owner: own, dialect: sqldialect.Of(kind), connections: connections, timeout: o.Timeout}
	}
	r := &Reader{source: s, options: o, db: pool(o.Connections), watcher: newWatcher(pool(1))}
	r.ctx, r.stop = context.WithCancelCause(context.Background())
	r.flights = &flights{ctx: r.ctx, next: map[string]*flight{}}
	r.fit = &fit{log: o.Log, verified: map[txn.Partition]verdict{}}
	r.skips = &skips{source: s, log: o.Log, db: r.db}
	r.voids = &voids{db: r.db}
	r.verified = &verified{db: r.db}
	r.watching.Go(func() { r.watcher.run(r.ctx) })
	return r, nil
}

// Close ends all reads, waits and followers, and closes the connections. It may be called twice.
func (r *Reader) Close() error {
	r.stop(ErrClosed)
	r.watching.Wait()
	r.flights.wait()
	return errors.Join(r.db.close(), r.watcher.db.close())
}

// Views describes the tables and views of the active version, sorted by name. One that can't be read has no columns.
func (r *Reader) Views(ctx context.Context) ([]View, error) {
	var active *head
	err := r.db.read(ctx, func(_ context.Context, _ snapshot, h *head) error {
		active = h
		return nil
	})
	if err != nil {
		return nil, err
	}
	var all []View
	for _, name := range active.names() {
		e := active.entries[name]
		relation := e.remembered()
		if relation == nil && e.missing == "" { // each has a transaction of its own, because an error ends that
			err = r.db.read(ctx, func(ctx context.Context, s snapshot, _ *head) (err error) {
				relation, err = active.relation(ctx, s, e)
				return err
			})
			if err != nil && (final(err) || ctx.Err() != nil || sqldb.Transient(r.source.DB, err)) {
				return nil, err
			}
		}
		v := View{Name: name, Kind: e.kind, Private: e.private}
		if relation != nil {
			v.Columns, v.Orders = relation.Columns(), relation.Orders()
		}
		all = append(all, v)
	}
	return all, nil
}
