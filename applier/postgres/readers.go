package postgres

import (
	"context"
	"sync"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/waltz-log/waltz/internal/sql/pgdial"
)

// readers manages the connections that read snapshots.
//
// If other snapshots are waiting when a snapshot ends, its connection goes directly
// to the one that has waited longest. Its SQL transaction is still open, and ends in
// the same message in which the next one begins. So this costs no round trip. If no
// snapshot is waiting, the SQL transaction is ended in the background.
type readers struct {
	pool   *pgxpool.Pool
	places chan struct{}  // has one token for each connection in use
	passed chan *reader   // from a snapshot to the next one; not buffered, so it only works if one is waiting
	ending sync.WaitGroup // for SQL transactions that end in the background; each takes endTimeout at most
}

// reader is a connection that reads one snapshot after the other.
type reader struct {
	*session
	lease  *pgxpool.Conn
	passes int
}

// passesMax limits how often a connection is passed on without going back to the pool,
// because the pool closes old connections.
const passesMax = 256

func newReaders(pool *pgxpool.Pool) *readers {
	return &readers{pool: pool, places: make(chan struct{}, pool.Config().MaxConns), passed: make(chan *reader)}
}

// close waits until all snapshots have ended.
func (r *readers) close() {
	pgdial.ClosePool(r.pool)
	r.ending.Wait()
}

// take waits for a connection. It comes from another snapshot or from the pool.
func (r *readers) take(ctx context.Context, d *database) (*reader, error) {
	select {
	case passed := <-r.passed:
		passed.passes++
		return passed, nil
	case r.places <- struct{}{}:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	c, err := r.pool.Acquire(ctx)
	if err != nil {
		<-r.places
		return nil, markConnecting(err)
	}
	return &reader{session: d.session(c.Conn()), lease: c}, nil
}

// give passes a connection on if somebody is waiting. Otherwise it ends the SQL
// transaction in the background.
func (r *readers) give(ctx context.Context, used *reader) {
	if used.pipe == nil && used.session.conn.PgConn().TxStatus() == 'I' {
		used.lease.Release()
		<-r.places
		return
	}
	if used.passable() {
		select {
		case r.passed <- used:
			return
		default:
		}
	}
	r.ending.Go(func() {
		used.rollback(ctx)
		used.lease.Release()
		<-r.places
	})
}

// passable reports whether the next snapshot can use the connection as it is. Behind
// a pooler, statements must be closed first.
func (r *reader) passable() bool {
	c := r.session.conn
	if r.d.pooled || r.passes >= passesMax || pgdial.Retired(c) {
		return false
	}
	return r.failed == nil && r.pipe == nil && !c.IsClosed() && !c.PgConn().IsBusy() && c.PgConn().TxStatus() == 'T'
}
