package pgstorage

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/session"
)

// busyPause is how long a caller waits for room in the queue before it tries again.
const busyPause = 5 * time.Millisecond

type doneFunc = func(session.Appended, error)

// TryAppend queues new records, and calls done when they are durable or their outcome is unknown.
// It returns [session.ErrBusy] or [session.ErrFull] if the message should be sent again later.
func (s *Storage) TryAppend(m session.Append, done func(session.Appended, error)) error {
	r := s.replica(m.Partition)
	return s.enqueue(r, m.Records, m.Committed, done, func(span record.Span) (bool, error) { return r.state.CheckAppend(&m, span) })
}

// Copy durably adds records before the session is installed.
func (s *Storage) Copy(ctx context.Context, m session.Copy) error {
	r := s.replica(m.Partition)
	return await(ctx, func(done doneFunc) error {
		return s.enqueue(r, m.Records, txn.None, done, func(span record.Span) (bool, error) { return r.state.CheckCopy(&m, span) })
	})
}

// Full returns a [session.ErrFull] while appends wait for room on the database's disk.
func (s *Storage) Full() error {
	if err := s.writer.refusal(); errors.Is(err, session.ErrFull) {
		return err
	}
	return nil
}

func (s *Storage) enqueue(r *replica, f record.Frame, committed txn.ID, done doneFunc, check func(record.Span) (write bool, err error)) error {
	span, err := f.Check()
	if err == nil && span.LeftOut > 0 {
		err = errors.New("records without their data can't be stored")
	}
	if err != nil {
		return fmt.Errorf("append to partition %d: %w", r.state.Partition, err)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	write, err := check(span)
	if err != nil {
		return err
	}
	e := r.entryLocked(done)
	if !write {
		return s.writer.add(e)
	}
	e.records = slices.Clone(f) // the caller may reuse the frame when its session or context ends
	e.last = span.Last
	e.committed = max(r.state.Committed, committed)
	if err := s.writer.add(e); err != nil {
		return err
	}
	r.state.ApplyRecords(f, span)
	r.state.ApplyCommitted(committed)
	return nil
}

// entryLocked returns an entry without records. It succeeds if the database durably has the present state.
func (r *replica) entryLocked(done doneFunc) entry {
	return entry{replica: r, prev: r.state.Last, prevStamp: r.state.LastStamp, last: r.state.Last, done: done}
}

// flush returns nil when the database durably has the present state of a replica.
func (s *Storage) flush(ctx context.Context, r *replica) error {
	return await(ctx, func(done doneFunc) error {
		r.mu.Lock()
		defer r.mu.Unlock()
		return s.writer.add(r.entryLocked(done))
	})
}

// await queues an entry as soon as there is room, and waits for its answer.
func await(ctx context.Context, enqueue func(doneFunc) error) error {
	answer := make(chan error, 1)
	done := func(_ session.Appended, err error) { answer <- err }
	err := enqueue(done)
	for errors.Is(err, session.ErrBusy) && retry.Sleep(ctx, busyPause) == nil {
		err = enqueue(done)
	}
	if err != nil {
		return err
	}
	select {
	case err := <-answer:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
