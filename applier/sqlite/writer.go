package sqlite

import (
	"context"
	"database/sql"
	"fmt"
	"sync/atomic"

	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/internal/base/parallel"
)

// writer owns the connection that writes. Only the goroutine that has taken it from
// turn may use it.
//
// Steps of several partitions can share an SQL transaction. Together they are called a
// group. If other steps are waiting when a step ends, it leaves the transaction open for
// them, and waits until one of them commits it. A partition waits for this commit before
// its next step. So a group has at most one step of each partition, and always ends.
//
// The first step of a group needs no savepoint, because a rollback undoes nothing else.
// Each of the others has one. Savepoints cost time, because SQLite copies every page that
// is changed after one.
type writer struct {
	pool *sql.DB
	turn chan *session // holds the connection while nobody uses it; nil if it must be opened

	waiting atomic.Int32 // number of steps that wait for turn

	// Only the goroutine that has the connection uses these:
	group *group // nil if no SQL transaction is open
	solo  int    // how many of the next steps must be committed alone
}

// group is a number of steps in one SQL transaction.
type group struct {
	steps int
	ended chan struct{}
	err   error // valid after ended is closed
}

func newWriter(pool *sql.DB) (*writer, error) {
	s, err := openSession(pool)
	if err != nil {
		return nil, err
	}
	w := &writer{pool: pool, turn: make(chan *session, 1)}
	w.turn <- s
	return w, nil
}

func (w *writer) close() {
	s := <-w.turn
	w.turn <- nil
	if s != nil {
		s.discard()
	}
}

// Apply implements driver.Database. It waits for the connection and for the commit,
// even if ctx has ended. That can't take long, since the contexts of the other steps
// limit these steps.
func (d *database) Apply(ctx context.Context, step *driver.Step[Tx]) error {
	g, err := d.w.apply(ctx, step)
	if g == nil || err != nil {
		return err
	}
	<-g.ended
	if g.err == nil && step.Reached != nil {
		step.Reached(driver.StageCommitted)
	}
	return g.err
}

// apply does a step. It also commits, unless another step is waiting.
func (w *writer) apply(ctx context.Context, step *driver.Step[Tx]) (*group, error) {
	w.waiting.Add(1)
	s, err := w.take()
	w.waiting.Add(-1)
	defer func() { w.turn <- s }()
	if err != nil {
		return nil, err
	}
	g, err := w.join(ctx, s, step)
	if w.group != nil && (w.solo > 0 || w.waiting.Load() == 0) {
		w.solo = max(0, w.solo-1)
		w.end(s)
	}
	if err != nil {
		s = w.afterError(s, err)
		return nil, err
	}
	if parallel.Closed(g.ended) && g.err != nil {
		s = w.afterError(s, g.err)
	}
	return g, nil
}

// take waits for the connection, and opens it if necessary.
func (w *writer) take() (*session, error) {
	s := <-w.turn
	if s != nil {
		return s, nil
	}
	return openSession(w.pool)
}

// afterError closes the connection if the error may have come from it.
func (w *writer) afterError(s *session, err error) *session {
	f, is := fault(err)
	if !is || w.group != nil || f.Class == driver.ClassData || f.Class == driver.ClassBackOff {
		return s
	}
	s.discard()
	return nil
}

// join does a step in the open SQL transaction, or begins one.
func (w *writer) join(ctx context.Context, s *session, step *driver.Step[Tx]) (*group, error) {
	if w.group == nil {
		if _, err := s.exec("BEGIN IMMEDIATE"); busy(err) {
			return nil, driver.ErrLost // another process is writing, maybe another instance
		} else if err != nil {
			return nil, err
		}
		w.group = &group{ended: make(chan struct{})}
	} else if _, err := s.exec("SAVEPOINT step"); err != nil {
		w.fail(s, err)
		return nil, err
	}
	g := w.group
	err := perform(ctx, s, step)
	if err == nil && g.steps > 0 {
		_, err = s.exec("RELEASE step")
	}
	if err != nil {
		w.undo(s, err)
		return nil, err
	}
	g.steps++
	return g, nil
}

// undo undoes one step. If SQLite can't do that, it fails the whole group.
func (w *writer) undo(s *session, cause error) {
	if w.group.steps == 0 {
		w.fail(s, cause)
		return
	}
	_, err := s.exec("ROLLBACK TO step")
	if err == nil {
		_, err = s.exec("RELEASE step")
	}
	if err != nil { // the whole SQL transaction is gone, as with a full disk
		w.fail(s, cause)
	}
}

// fail rolls the whole group back. Its other steps have done nothing wrong, and are
// tried again.
func (w *writer) fail(s *session, cause error) {
	g := w.group
	_ = rollBack(s) // fails if SQLite has rolled back by itself
	w.group = nil
	g.err = driver.WithClass(driver.ClassRetry, fmt.Errorf("rolled back together with the failed batch of another partition: %w", cause))
	close(g.ended)
}

// end commits the group.
func (w *writer) end(s *session) {
	g := w.group
	w.group = nil
	_, err := s.exec("COMMIT")
	if err != nil {
		_ = rollBack(s) // fails if SQLite has rolled back by itself
		g.err = &commitError{err}
		f, _ := fault(g.err)
		if g.steps > 1 && !f.Class.Transient() {
			// A deferred constraint fails at COMMIT, for the whole group. To find the
			// step that has caused it, each step is then committed alone.
			w.solo = 2 * g.steps
			g.err = driver.WithClass(driver.ClassRetry, g.err)
		}
	}
	close(g.ended)
}

// BetweenBatches lets the writer of heartbeats take turns with the steps.
func (d *database) BetweenBatches(ctx context.Context, write func() error) error {
	return d.w.alone(ctx, write)
}

// alone calls write while no step runs. So write can use another connection without
// waiting for the file's lock.
func (w *writer) alone(ctx context.Context, write func() error) error {
	var s *session
	select {
	case s = <-w.turn:
	case <-ctx.Done():
		return ctx.Err()
	}
	defer func() { w.turn <- s }()
	if w.group != nil {
		w.end(s)
	}
	return write()
}
