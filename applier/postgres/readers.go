package postgres

import (
	"context"
	"sync"
	"time"

	"github.com/waltz-log/waltz/internal/sql/connlimit"
	"github.com/waltz-log/waltz/internal/sql/pgdial"
)

// readers manages the connections that read snapshots.
//
// If other snapshots are waiting when a snapshot ends, its connection goes directly
// to the one that has waited longest. Its SQL transaction is still open, and ends in
// the same message in which the next one begins. So this costs no round trip. If no
// snapshot comes within passWait, the SQL transaction is ended in the background.
type readers struct {
	limit   *connlimit.Limit // set if the limit of the process allows fewer snapshots than the view does
	queries *pgdial.Group
	lookups *pgdial.Group  // decisions wait for them, so slow snapshots leave them a connection
	places  chan struct{}  // has one token for each connection in use
	passed  chan *reader   // from a snapshot to the next one; not buffered, so it only works if one is waiting
	ending  sync.WaitGroup // for SQL transactions that end in the background; each takes endTimeout at most
}

// reader is a connection that reads one snapshot after the other.
type reader struct {
	*session
	lease  *pgdial.Conn
	passes int
	urgent bool // it has no place, and is not passed on
}

// passesMax limits how often a connection is passed on without going back to the pool,
// because the pool closes old connections.
const passesMax = 256

// passWait is how long a connection waits for the next snapshot. A migration may wait for its locks meanwhile.
const passWait = 5 * time.Millisecond

func newReaders(client *pgdial.Client, most int, timeouts pgdial.Settings) *readers {
	r := &readers{queries: client.Group(connlimit.Query, most, timeouts), passed: make(chan *reader)}
	r.lookups = client.Group(connlimit.Work, most, timeouts) // a snapshot may wait for a lookup
	r.places = make(chan struct{}, min(most, max(2, client.Limit().Max(connlimit.Query))))
	if cap(r.places) < most {
		r.limit = client.Limit()
	}
	return r
}

// take waits for a connection. It comes from another snapshot or from the pool.
func (r *readers) take(ctx context.Context, d *database) (*reader, error) {
	if connlimit.IsUrgent(ctx) {
		c, err := r.lookups.Acquire(ctx)
		if err != nil {
			return nil, markConnecting(err)
		}
		return &reader{session: d.session(c.Conn), lease: c, urgent: true}, nil
	}

	select {
	case passed := <-r.passed: // rather than another connection
		passed.passes++
		return passed, nil
	default:
	}

	var timeout <-chan time.Time
	if r.limit != nil { // all snapshots may be waiting for further ones
		timeout = time.After(connlimit.WaitMax)
	}

	select {
	case <-timeout:
		return nil, r.limit.Timeout()
	case passed := <-r.passed:
		passed.passes++
		return passed, nil
	case r.places <- struct{}{}:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	c, err := r.queries.Acquire(ctx)
	if err != nil {
		<-r.places
		return nil, markConnecting(err)
	}
	return &reader{session: d.session(c.Conn), lease: c}, nil
}

// give passes a connection on if somebody is waiting. Otherwise it ends the SQL
// transaction in the background.
func (r *readers) give(ctx context.Context, used *reader) {
	if used.pipe == nil && used.session.conn.PgConn().TxStatus() == 'I' {
		r.release(used)
		return
	}
	passable := used.passable() && !r.queries.Contended()
	if passable {
		select {
		case r.passed <- used:
			return
		default:
		}
	}
	r.ending.Go(func() {
		if passable && r.offer(used) {
			return
		}
		used.rollback(ctx)
		r.release(used)
	})
}

// offer reports whether another snapshot has taken the connection.
func (r *readers) offer(used *reader) bool {
	select {
	case r.passed <- used:
		return true
	case <-time.After(passWait):
		return false
	}
}

func (r *readers) release(used *reader) {
	used.lease.Release()
	if !used.urgent {
		<-r.places
	}
}

// passable reports whether the next snapshot can use the connection as it is. Behind
// a pooler, statements must be closed first. CockroachDB can't chain transactions.
func (r *reader) passable() bool {
	c := r.session.conn
	if r.urgent || r.d.pooled || r.d.cockroachDB || r.passes >= passesMax || pgdial.Stale(c) {
		return false
	}
	return r.failed == nil && r.pipe == nil && !c.IsClosed() && !c.PgConn().IsBusy() && c.PgConn().TxStatus() == 'T'
}
