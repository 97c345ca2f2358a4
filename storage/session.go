package storage

import (
	"context"
	"fmt"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/session"
	"github.com/waltz-log/waltz/storage/internal/journal"
	"github.com/waltz-log/waltz/storage/internal/replicas"
)

// CreateReplica creates an empty replica of a partition and returns its identity. If the
// partition already has a replica, CreateReplica returns the identity of that one. If a
// replica was removed and its files were kept, the new replica gets these files, as after a
// Reset with Keep. The replica is durable when CreateReplica returns.
func (s *Storage) CreateReplica(ctx context.Context, p txn.Partition) (session.Identity, error) {
	self, err := s.createReplica(ctx, p)
	if err != nil {
		return session.Identity{}, fmt.Errorf("create replica of partition %d: %w", p, err)
	}
	return self, nil
}

func (s *Storage) createReplica(ctx context.Context, p txn.Partition) (session.Identity, error) {
	if p < 0 {
		return session.Identity{}, fmt.Errorf("partition %d is negative", p)
	}
	ctx, end, err := s.administer(ctx, p) // so two calls at the same time create only one replica
	if err != nil {
		return session.Identity{}, err
	}
	defer end()
	switch r := s.found(p); {
	case r == nil:
	case r.NextService == replicas.Unassigned:
		done, err := s.reset(ctx, r, true)
		return done.Replica, err
	case r.NextService == replicas.Removing:
		if err := s.finishRemoval(ctx, r); err != nil {
			return session.Identity{}, err
		}
	default:
		return r.Next.Self, s.awaitQueued(ctx, r)
	}
	return s.createEmpty(ctx, p)
}

// found returns the replica of a partition, or nil if there is none. The replica may be out
// of service, unassigned or being removed. Call administer before, if this must not change
// at the same time.
func (s *Storage) found(p txn.Partition) *replica {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.replicas[p]
}

func (s *Storage) createEmpty(ctx context.Context, p txn.Partition) (session.Identity, error) {
	if err := s.folder.makePartition(p); err != nil {
		return session.Identity{}, s.mayFail(err)
	}
	log, err := s.openLog(p)
	if err != nil {
		return session.Identity{}, err
	}
	self := session.Identity{Incarnation: session.Incarnation(random()), Start: s.start}
	r := &replica{State: replicas.New(p, self), log: log}
	s.mu.Lock()
	if err := s.usableLocked(); err != nil {
		s.mu.Unlock()
		return session.Identity{}, err
	}
	s.mu.replicas[p] = r // now, so that no second replica is created if this caller gives up
	wait := s.waitLocked(r, r.Encode())
	s.mu.Unlock()
	return self, wait(ctx)
}

// awaitQueued waits until all entries of a replica that are in the queue are durable.
func (s *Storage) awaitQueued(ctx context.Context, r *replica) error {
	s.mu.Lock()
	if err := s.usableLocked(); err != nil {
		s.mu.Unlock()
		return err
	}
	wait := s.waitLocked(r, journal.Entry{})
	s.mu.Unlock()
	return wait(ctx)
}

// Open makes the replica promise a session. When Open returns, the replica refuses all
// lower sessions for good (I3). Everything in the answer is durable.
func (s *Storage) Open(ctx context.Context, m session.Open) (session.Promise, error) {
	r, err := s.admit(ctx, m.Partition)
	if err != nil {
		return session.Promise{}, fmt.Errorf("open session %d of partition %d: %w", m.Session, m.Partition, err)
	}
	write, err := r.Next.CheckOpen(m)
	if err != nil {
		s.mu.Unlock()
		return session.Promise{}, err
	}
	e := journal.Entry{}
	if write {
		e = journal.Entry{Kind: journal.Promise, Partition: m.Partition, Session: m.Session}
	}
	wait := s.waitLocked(r, e)
	promise := r.Next.Promise() // durable when this entry is, because it was queued before
	s.mu.Unlock()
	return promise, wait(ctx)
}

// Truncate removes the records above m.Last, because the log that the session has chosen
// does not have them. This is durable when Truncate returns.
func (s *Storage) Truncate(ctx context.Context, m session.Truncate) error {
	r, err := s.admit(ctx, m.Partition)
	if err != nil {
		return fmt.Errorf("truncate partition %d: %w", m.Partition, err)
	}
	write, err := r.Next.CheckTruncate(m)
	return s.finishLocked(ctx, r, write, err, journal.Entry{Kind: journal.Truncate, Partition: m.Partition, Last: m.Last})
}

// Copy adds records that the replica lacks, from the log that the session has chosen. They
// are durable when Copy returns. The caller may then reuse the memory of the frame.
func (s *Storage) Copy(ctx context.Context, m session.Copy) error {
	span, err := whole(m.Records)
	if err != nil {
		return fmt.Errorf("copy to partition %d: %w", m.Partition, err)
	}
	r, err := s.admit(ctx, m.Partition)
	if err != nil {
		return fmt.Errorf("copy to partition %d: %w", m.Partition, err)
	}
	write, err := r.Next.CheckCopy(&m, span)
	if err == nil && write {
		err = s.mayCopyLocked(len(m.Records))
	}
	if err == nil && write {
		s.mu.queue.appends++
	}
	return s.finishLocked(ctx, r, write, err, journal.Entry{
		Kind: journal.Records, Partition: m.Partition, First: span.First, Last: span.Last, Session: span.LastStamp,
		Committed: r.Next.Committed, Body: m.Records,
	})
}

// Install makes the replica a part of the session, so that it accepts appends. This is
// durable when Install returns.
func (s *Storage) Install(ctx context.Context, m session.Install) error {
	r, err := s.admit(ctx, m.Partition)
	if err != nil {
		return fmt.Errorf("install session %d of partition %d: %w", m.Session, m.Partition, err)
	}
	write, err := r.Next.CheckInstall(m)
	return s.finishLocked(ctx, r, write, err, journal.Entry{Kind: journal.Install, Partition: m.Partition, Session: m.Session})
}

// Confirm returns nil if the replica has installed the session and has promised no higher
// one. A promise that is still being written counts, too. Confirm does not wait.
func (s *Storage) Confirm(_ context.Context, m session.Confirm) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.err != nil {
		return s.mu.err
	}
	r, err := s.takesLocked(m.Partition)
	if err != nil {
		return fmt.Errorf("confirm session %d of partition %d: %w", m.Session, m.Partition, err)
	}
	return r.Next.CheckConfirm(m)
}

// finishLocked queues the entry of a message, unlocks, and waits until the entry is
// durable. If write is false, the message repeats an earlier one. Then finishLocked
// writes nothing, and only waits until the earlier entry is durable.
func (s *Storage) finishLocked(ctx context.Context, r *replica, write bool, refused error, e journal.Entry) error {
	if refused != nil {
		s.mu.Unlock()
		return refused
	}
	if !write {
		e = journal.Entry{}
	}
	wait := s.waitLocked(r, e)
	s.mu.Unlock()
	return wait(ctx)
}

// waitLocked queues an entry and returns a function that waits until the entry is durable.
// If its context ends first, the caller does not know whether the entry is durable.
func (s *Storage) waitLocked(r *replica, e journal.Entry) func(context.Context) error {
	answer := make(chan error, 1)
	s.enqueueLocked(r, e, func(_ session.Appended, err error) { answer <- err })
	return func(ctx context.Context) error {
		select {
		case err := <-answer:
			return err
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}
