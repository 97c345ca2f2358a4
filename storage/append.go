package storage

import (
	"context"
	"fmt"

	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/session"
	"github.com/waltz-log/waltz/storage/internal/journal"
)

// Append adds new records in an installed session. It returns when the records are in the
// queue of the journal. The caller may then reuse the memory of the frame. When the records
// are durable, the storage calls done. It makes these calls in the order of the appends, on
// its own goroutine, so done must not block. If Append returns an error, done is not called.
//
// If too much is in the queue (see [Options]), Append waits until there is room or ctx
// ends. Errors: [*session.RefusedError], [*DamagedError], [*record.CorruptError],
// [ErrWithoutData], [ErrFull], [ErrNoReplica], [ErrClosed], [ErrFailed]. The error that is
// passed to done is nil or [ErrClosed], or wraps [ErrFailed].
func (s *Storage) Append(ctx context.Context, m session.Append, done func(session.Appended, error)) error {
	return s.append(m, done, func(p txn.Partition) (*replica, error) { return s.admit(ctx, p) })
}

// TryAppend is like Append, but never waits. If too much is in the queue, it changes
// nothing and returns [session.ErrBusy].
func (s *Storage) TryAppend(m session.Append, done func(session.Appended, error)) error {
	return s.append(m, done, s.tryAdmit)
}

func (s *Storage) append(m session.Append, done func(session.Appended, error), admit func(txn.Partition) (*replica, error)) error {
	span, err := whole(m.Records)
	if err != nil {
		return fmt.Errorf("append to partition %d: %w", m.Partition, err)
	}
	r, err := admit(m.Partition)
	if err != nil {
		return fmt.Errorf("append to partition %d: %w", m.Partition, err)
	}
	defer s.mu.Unlock()
	write, err := r.Next.CheckAppend(&m, span)
	if err != nil {
		return err
	}
	if !write {
		s.enqueueLocked(r, journal.Entry{}, done)
		return nil
	}
	if err := s.mayAppendLocked(len(m.Records)); err != nil {
		return fmt.Errorf("append to partition %d: %w", m.Partition, err)
	}
	s.enqueueLocked(r, journal.Entry{
		Kind: journal.Records, Partition: m.Partition, First: span.First, Last: span.Last, Session: span.LastStamp,
		Committed: min(m.Committed, span.Last), Body: m.Records,
	}, done)
	s.mu.queue.appends++
	return nil
}

// whole checks a frame, and also that no record lacks its data. A record without its data
// would be a different record under the same ID (I2).
func whole(f record.Frame) (record.Span, error) {
	span, err := f.Check()
	if err == nil && span.LeftOut > 0 {
		err = fmt.Errorf("%d of the transactions %d to %d: %w", span.LeftOut, span.First, span.Last, ErrWithoutData)
	}
	return span, err
}

// admit waits for room in the queue and returns the replica of a partition. Storage.mu is
// locked when admit returns, unless it returns an error. It returns an error if the replica
// takes no messages.
func (s *Storage) admit(ctx context.Context, p txn.Partition) (*replica, error) {
	s.mu.Lock()
	for waited := false; ; waited = true {
		r, room, err := s.admitLocked(p)
		if err != nil {
			s.mu.Unlock()
			return nil, err
		}
		if room == nil {
			return r, nil
		}
		if !waited {
			s.mu.stats.waits++
		}
		s.mu.waiting++
		s.mu.Unlock()
		select {
		case <-room:
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
		s.mu.Lock()
	}
}

// tryAdmit is like admit, but returns [session.ErrBusy] instead of waiting.
func (s *Storage) tryAdmit(p txn.Partition) (*replica, error) {
	s.mu.Lock()
	r, room, err := s.admitLocked(p)
	if err == nil && room != nil {
		err = session.ErrBusy
	}
	if err != nil {
		s.mu.Unlock()
		return nil, err
	}
	return r, nil
}

// admitLocked returns the replica of a partition if it takes messages now. If the queue is
// full, it returns a channel instead, which is closed when there may be room.
func (s *Storage) admitLocked(p txn.Partition) (r *replica, room <-chan struct{}, err error) {
	if err := s.usableLocked(); err != nil {
		return nil, nil, err
	}
	if s.mu.queue.bytes() >= s.o.QueueBytes || s.mu.backlog >= s.o.BacklogBytes {
		if err := s.mu.full.segments; err != nil && s.mu.backlog >= s.o.BacklogBytes {
			return nil, nil, &FullError{Err: err}
		}
		return nil, s.mu.room, nil
	}
	r, err = s.takesLocked(p)
	return r, nil, err
}
