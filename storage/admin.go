package storage

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/session"
	"github.com/waltz-log/waltz/storage/internal/journal"
	"github.com/waltz-log/waltz/storage/internal/replicas"
	"github.com/waltz-log/waltz/storage/internal/segment"
)

// administer must be called before a replica is created, repaired, reset, salvaged or
// removed, and before it is taken out of service. Only one such call runs at a time for
// each partition. The others wait. The returned context also ends when the storage ends.
// The caller must call end when it is finished, and Close waits for that.
func (s *Storage) administer(ctx context.Context, p txn.Partition) (_ context.Context, end func(), err error) {
	for {
		s.mu.Lock()
		if err := s.goneLocked(); err != nil {
			s.mu.Unlock()
			return nil, nil, err
		}
		other := s.mu.busy[p]
		if other == nil {
			break
		}
		s.mu.Unlock()
		select {
		case <-other:
		case <-ctx.Done():
			return nil, nil, context.Cause(ctx)
		}
	}
	defer s.mu.Unlock()
	free := make(chan struct{})
	s.mu.busy[p] = free
	s.administering.Add(1)
	ctx, cancel := context.WithCancelCause(ctx)
	stop := context.AfterFunc(s.ctx, func() { cancel(ErrClosed) })
	return ctx, func() {
		stop()
		cancel(nil)
		s.mu.Lock()
		delete(s.mu.busy, p)
		s.mu.Unlock()
		close(free)
		s.administering.Done()
	}, nil
}

// goneLocked returns an error if the storage has failed or was closed.
func (s *Storage) goneLocked() error {
	switch {
	case s.mu.err != nil:
		return s.mu.err
	case s.mu.closed:
		return ErrClosed
	}
	return nil
}

// task is a function to be run by the goroutine that writes segments.
type task struct {
	run  func() error
	done chan error
}

// onFlusher runs a function on the goroutine that writes segments, and waits until it
// returns. If ctx ends before the function has begun, it is not run. The function must not
// wait for the journal, because the journal may be waiting for segments.
func (s *Storage) onFlusher(ctx context.Context, run func() error) error {
	t := &task{run: run, done: make(chan error, 1)}
	s.mu.Lock()
	if err := s.goneLocked(); err != nil {
		s.mu.Unlock()
		return err
	}
	s.mu.tasks = append(s.mu.tasks, t) // at most one for each partition
	s.mu.Unlock()
	s.wakeFlusher()
	select {
	case err := <-t.done:
		return err
	case <-ctx.Done():
	}
	s.mu.Lock()
	i := slices.Index(s.mu.tasks, t)
	if i >= 0 {
		s.mu.tasks = slices.Delete(s.mu.tasks, i, i+1)
	}
	s.mu.Unlock()
	if i >= 0 {
		return context.Cause(ctx)
	}
	return <-t.done
}

// runTasks runs all tasks that wait for the flusher.
func (s *Storage) runTasks() {
	for {
		s.mu.Lock()
		if len(s.mu.tasks) == 0 || s.mu.err != nil {
			s.mu.Unlock()
			return
		}
		t := s.mu.tasks[0]
		s.mu.tasks = slices.Delete(s.mu.tasks, 0, 1)
		s.mu.Unlock()
		t.done <- t.run()
	}
}

// dropTasks refuses all tasks that still wait when the flusher has ended.
func (s *Storage) dropTasks() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, t := range s.mu.tasks {
		t.done <- errors.Join(s.goneLocked())
	}
	s.mu.tasks = nil
}

// diskError handles an error of a call that uses the disk. It returns errors that say
// nothing about the disk as they are, and errors of a full disk as a *FullError. Any
// other error stops the storage for good.
func (s *Storage) diskError(ctx context.Context, err error) error {
	switch {
	case err == nil, ctx.Err() != nil, segment.Moved(err), errors.Is(err, ErrClosed), errors.Is(err, ErrFailed):
		return err
	}
	return s.mayFail(err)
}

// heldLocked returns the replica of a partition for a call by an operator. The replica
// may be out of service or unassigned. means is the incarnation that the replica must have,
// or zero for any.
func (s *Storage) heldLocked(p txn.Partition, means session.Incarnation) (*replica, error) {
	r := s.mu.replicas[p]
	if r == nil || r.NextService == replicas.Removing {
		return nil, fmt.Errorf("partition %d: %w", p, ErrNoReplica)
	}
	if mine := r.Next.Self.Incarnation; means != 0 && means != mine {
		return nil, fmt.Errorf("partition %d: it is %x, not %x: %w", p, mine, means, ErrOtherIncarnation)
	}
	return r, nil
}

// assignedLocked is like heldLocked, but refuses unassigned replicas.
func (s *Storage) assignedLocked(p txn.Partition, means session.Incarnation) (*replica, error) {
	r, err := s.heldLocked(p, means)
	if err == nil && r.NextService == replicas.Unassigned {
		return nil, fmt.Errorf("partition %d: %w", p, ErrNoReplica)
	}
	return r, err
}

// takesLocked returns the replica of a partition if it takes messages.
func (s *Storage) takesLocked(p txn.Partition) (*replica, error) {
	r, err := s.servesLocked(p)
	if err == nil && r.ClosedBy != nil {
		return nil, r.ClosedBy
	}
	return r, err
}

// servesLocked returns the replica of a partition if it may be read.
func (s *Storage) servesLocked(p txn.Partition) (*replica, error) {
	r, err := s.replicaLocked(p)
	if err == nil && r.NextService == replicas.OutOfService {
		return nil, fmt.Errorf("partition %d: %w", p, ErrOutOfService)
	}
	return r, err
}

// writeEntryLocked queues an entry for a replica and returns a function that waits until
// the entry is durable. It returns an error if the storage can't write now.
func (s *Storage) writeEntryLocked(r *replica, e journal.Entry) (func(context.Context) error, error) {
	if err := s.usableLocked(); err != nil {
		return nil, err
	}
	return s.waitLocked(r, e), nil
}

// SetAvailable takes a replica out of service, or puts it back into service. This is
// durable when SetAvailable returns. A replica that is out of service takes no messages
// and serves no reads, so the server of its partition treats it as down. It keeps its
// promises and its log. When it is back in service, it catches up as after a restart.
// While it is out of service, it can still be described, checked, repaired and reset.
// Errors: [ErrNoReplica], [ErrFull], [ErrClosed], [ErrFailed].
func (s *Storage) SetAvailable(ctx context.Context, p txn.Partition, available bool) error {
	if err := s.setAvailable(ctx, p, available); err != nil {
		return fmt.Errorf("set availability of the replica of partition %d: %w", p, err)
	}
	return nil
}

func (s *Storage) setAvailable(ctx context.Context, p txn.Partition, available bool) error {
	ctx, end, err := s.administer(ctx, p)
	if err != nil {
		return err
	}
	defer end()
	want := replicas.OutOfService
	if available {
		want = replicas.InService
	}
	s.mu.Lock()
	r, err := s.assignedLocked(p, 0)
	if err != nil {
		s.mu.Unlock()
		return err
	}
	e := journal.Entry{Kind: journal.Service, Partition: p, Session: txn.SessionID(want)}
	if r.NextService == want {
		e = journal.Entry{}
	}
	wait, err := s.writeEntryLocked(r, e)
	s.mu.Unlock()
	if err != nil {
		return err
	}
	s.o.Logger.Info("availability set", "partition", int(p), "available", available)
	return wait(ctx)
}
