package viewread

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/internal/sqldb"
)

// Follower tells one goroutine when a view may have changed.
type Follower struct {
	reader *Reader
	view   string
	leave  func()

	told    bool
	last    revision
	failure string // the last error that it has told
}

// Follow returns a follower of a view. The caller closes it.
func (r *Reader) Follow(view string) *Follower {
	return &Follower{reader: r, view: view, leave: sync.OnceFunc(r.watcher.join(false))}
}

// Close ends the follower. It may be called twice.
func (f *Follower) Close() { f.leave() }

// Next returns the status of the view: at once for the first call, and then when its rows or its state may
// have changed. Changes between two calls become one. Transactions that the sink or service does not
// apply are none, and neither is the passing of time for a derived view that is not materialized.
//
// An error of the database or of the view is returned once. Next may be called again, and returns when
// it is over.
func (f *Follower) Next(ctx context.Context) (Status, error) {
	for {
		seen, _ := f.reader.watcher.current()
		var e *entry
		err := seen.err
		if seen.head != nil {
			e, err = seen.head.entry(f.view)
		}
		switch {
		case ctx.Err() != nil:
			return Status{}, ctx.Err()
		case f.reader.ctx.Err() != nil:
			return Status{}, ErrClosed
		case err != nil && err.Error() != f.failure:
			f.told, f.failure = false, err.Error()
			return Status{}, err
		case e != nil && (!f.told || seen.head.revision(e) != f.last):
			f.told, f.last, f.failure = true, seen.head.revision(e), ""
			return seen.head.status(e), nil
		}
		select {
		case <-seen.later:
		case <-f.reader.ctx.Done():
		case <-ctx.Done():
		}
	}
}

// Wait returns when the marks of the active version have reached some positions. It also waits while the
// database is away, or has no active version yet. If ctx ends first, the error is an [ErrBehind], with the last status. It
// fails at once with [ErrStopped], with [ErrOtherLog], or for a partition that the view does not apply.
//
// A mark also passes a transaction that has become a dead letter. The status says so.
func (r *Reader) Wait(ctx context.Context, after ...Position) (Status, error) {
	defer r.watcher.join(true)()
	var last Status
	for {
		seen, _ := r.watcher.current()
		why := "the database has not answered"
		switch h, err := seen.head, seen.err; {
		case r.ctx.Err() != nil:
			return Status{}, ErrClosed
		case h != nil:
			last = h.status(nil)
			at, err := r.behind(ctx, h, after)
			if at == nil || err != nil {
				return last, err
			}
			why = fmt.Sprintf("its mark in partition %d is %d, and not yet %d", at.Partition, h.marks[at.Partition].HighWaterMark, at.ID)
			if h.halted != "" {
				why += "; " + h.halted
			}
		case final(err):
			why = err.Error()
		case err != nil && !sqldb.Transient(r.source.DB, err):
			return Status{}, err
		}
		select {
		case <-seen.later:
		case <-r.ctx.Done():
		case <-ctx.Done():
			return last, &behindError{fmt.Sprintf("%s has not come that far: %s", r.source.title(), why), context.Cause(ctx)}
		}
	}
}

// behind is [head.behind], for positions in the log of the options.
func (r *Reader) behind(ctx context.Context, h *head, after []Position) (*Position, error) {
	if len(after) > 0 && r.otherLog(h) {
		if err := r.fit.check(ctx, h, ErrOtherLog); err != nil {
			return nil, err
		}
	}
	return h.behind(after)
}

// otherLog reports whether the marks are of another log than that of the options. It may be an ancestor.
func (r *Reader) otherLog(h *head) bool {
	return r.options.Log != nil && r.options.Log.LogID() != h.whole.LogID
}

type behindError struct {
	text  string
	cause error
}

func (e *behindError) Error() string   { return e.text }
func (e *behindError) Unwrap() []error { return []error{ErrBehind, e.cause} }

// Letters returns those of some transactions that the active version lacks although its marks have passed
// them: they are dead letters, wait behind one, or were discarded.
func (r *Reader) Letters(ctx context.Context, positions ...Position) (lacking []Position, err error) {
	err = r.db.read(ctx, func(ctx context.Context, s snapshot, h *head) error {
		lacking = nil
		view := viewstate.View{Name: r.source.Name, Version: h.version}
		if r.source.Service {
			view = viewstate.Service(r.source.Name)
		}
		var failed error
		for _, at := range positions {
			next, err := s.state().NextLetter(ctx, view, at.Partition, at.ID)
			if failed = errors.Join(failed, err); next == at.ID && at.ID >= 0 {
				lacking = append(lacking, at)
			}
		}
		return failed
	})
	return lacking, err
}
