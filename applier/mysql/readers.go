package mysql

import (
	"context"
	"database/sql"
	"errors"
	"sync"
	"time"

	"github.com/waltz-log/waltz/internal/sql/connlimit"
	"github.com/waltz-log/waltz/internal/sql/grace"
)

const (
	// passWait is how long a connection waits for the next snapshot. A migration may wait for its locks meanwhile.
	passWait = 5 * time.Millisecond
	// passesMax limits how often a connection is passed on without going back to the pool, which closes old ones.
	passesMax = 256
)

// readers manages the connections that read snapshots. If another snapshot begins soon after one has ended, it
// gets the same connection, and its START TRANSACTION saves the ROLLBACK. Otherwise that is sent in the background.
type readers struct {
	queries *sql.DB
	lookups *sql.DB       // decisions wait for them, so slow snapshots leave them a connection
	places  chan struct{} // has one token for each connection of queries that is in use
	passed  chan *reader  // from a snapshot to the next one; not buffered
	ending  sync.RWMutex  // is read-locked by each snapshot that ends in the background
}

// reader is a connection that reads one snapshot after the other.
type reader struct {
	*conn
	passes int
	urgent bool // it has no place, and is not passed on
	failed bool
}

func newReaders(c *connector) *readers {
	return &readers{
		queries: c.lend(connlimit.Query, readsMax), lookups: c.lend(connlimit.Work, readsMax),
		places: make(chan struct{}, readsMax), passed: make(chan *reader),
	}
}

// take waits for a connection. It comes from another snapshot or from the pool.
func (rs *readers) take(ctx context.Context) (*reader, error) {
	if connlimit.IsUrgent(ctx) {
		c, err := connect(ctx, rs.lookups)
		return &reader{conn: c, urgent: true}, err
	}
	if err := ctx.Err(); err != nil {
		return nil, err
	}

	select {
	case r := <-rs.passed:
		return r.adopt(ctx), nil
	default:
	}

	select {
	case r := <-rs.passed:
		return r.adopt(ctx), nil
	case rs.places <- struct{}{}:
	case <-ctx.Done():
		return nil, ctx.Err()
	}

	c, err := connect(ctx, rs.queries)
	if err != nil {
		<-rs.places
		return nil, err
	}
	return &reader{conn: c}, nil
}

func (r *reader) adopt(ctx context.Context) *reader {
	r.passes++
	r.ctx = ctx
	r.endless = context.WithoutCancel(ctx)
	r.stop = grace.AfterFunc(ctx, r.link.interrupt)
	return r
}

// give ends a snapshot, and does not wait for that.
func (rs *readers) give(r *reader) {
	intact := r.stop() // now, because the reader may end its context next
	r.stop = func() bool { return intact }
	r.link.start = nil

	passable := intact && r.open && !r.failed && !r.urgent && r.passes < passesMax && !r.link.tracked.Retired() && !r.limit.Contended()
	if passable {
		select {
		case rs.passed <- r:
			return
		default:
		}
	}

	if !rs.ending.TryRLock() { // the database is being closed
		rs.release(r)
		return
	}
	go func() {
		defer rs.ending.RUnlock()
		if !passable || !rs.offer(r) {
			rs.release(r)
		}
	}()
}

// offer reports whether another snapshot has taken the connection.
func (rs *readers) offer(r *reader) bool {
	select {
	case rs.passed <- r:
		return true
	case <-time.After(passWait):
		return false
	}
}

func (rs *readers) release(r *reader) {
	r.release(r.ctx)
	if !r.urgent {
		<-rs.places
	}
}

// close waits for the snapshots that end in the background.
func (rs *readers) close() error {
	rs.ending.Lock()
	defer rs.ending.Unlock()
	return errors.Join(rs.queries.Close(), rs.lookups.Close())
}
