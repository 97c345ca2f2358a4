package replication

import (
	"context"
	"fmt"

	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/flow"
	"github.com/waltz-log/waltz/internal/core/session"
)

// Append sends a frame of records to the members. The records must have the stamp of this
// session, and last is the ID of the last one. Append returns when the frame is queued.
// It waits while Config.QueueMax bytes are uncommitted, but never for one slow storage.
// The caller must not change the frame until last is committed or the session has ended.
//
// Append returns an error if the session has ended, or if ctx ends while it waits. After
// an error because the session ended, the records may still appear in the log. A full
// storage is not an error: see Stalled.
func (s *Session) Append(ctx context.Context, frame record.Frame, last txn.ID) error {
	g, committed, current, err := s.enqueue(ctx, frame, last)
	if err != nil {
		return err
	}
	for _, to := range current {
		if err := to.storage.TryAppend(s.message(to, g, committed), to.done); err != nil {
			s.notTaken(to, err)
		}
	}
	return nil
}

// enqueue waits until there is room and adds a group to the queue. It returns the group,
// the last committed ID, and the senders of the replicas that get the group directly.
func (s *Session) enqueue(ctx context.Context, frame record.Frame, last txn.ID) (flow.Group, txn.ID, []*sender, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	err := s.waitLocked(ctx, func() bool { return s.mu.flow.Empty() || s.mu.flow.Bytes()+len(frame) <= s.c.QueueMax })
	switch {
	case s.mu.err != nil:
		return flow.Group{}, 0, nil, s.mu.err
	case err != nil:
		return flow.Group{}, 0, nil, fmt.Errorf("append to partition %d: %w", s.c.Partition, err)
	case s.mu.closing:
		return flow.Group{}, 0, nil, ErrClosed
	}
	if err := s.mu.leader.Append(s.mu.flow.Last()+1, last); err != nil {
		return flow.Group{}, 0, nil, err
	}
	g := s.mu.flow.Append(frame, last)
	s.followFlowLocked()
	s.watchLocked()
	return g, s.mu.leader.Committed(), s.mu.current, nil
}

func (s *Session) message(to *sender, g flow.Group, committed txn.ID) session.Append {
	return session.Append{
		Partition: s.c.Partition, Session: s.id, Replica: to.self,
		PrevID: g.Prev, PrevStamp: g.PrevStamp, Committed: committed, Records: g.Frame,
	}
}

// notTaken handles an error that a storage returned instead of taking a message.
func (s *Session) notTaken(to *sender, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.mu.flow.NotTaken(to.progress, to.epoch, err) {
		s.replicaFailedLocked(to.name, err)
	}
	s.followFlowLocked()
}

// answered handles a replica's answer to a message, and reports what it committed.
func (s *Session) answered(to *sender, a session.Appended, err error) {
	s.mu.Lock()
	if s.mu.err != nil || to.progress.Gone() || err == nil && a.Replica != to.self {
		s.mu.Unlock()
		return
	}
	if err == nil {
		s.mu.flow.Answered(to.progress, a.Last)
		s.performLocked(s.mu.leader.Appended(to.name, a))
	} else if !s.mu.flow.Refused(to.progress, to.epoch, err) {
		s.replicaFailedLocked(to.name, err)
	}
	if to.feeding {
		parallel.Wake(to.answers)
	}
	committed := s.settleLocked()
	s.mu.Unlock()
	s.tell(committed)
}

// settleLocked follows up on an event. It returns the last committed ID, which the caller
// must pass to tell when it has unlocked mu.
func (s *Session) settleLocked() txn.ID {
	committed := s.mu.leader.Committed()
	if s.mu.flow.Committed(committed) || s.mu.closing { // Close also waits for replicas beyond the majority, and for M
		s.wakeLocked()
	}
	s.checkRoundLocked()
	s.followFlowLocked()
	return committed
}

// tell calls Events.Committed, unless that was already called with this ID or a higher
// one. Answers of several replicas may come at the same time. The told lock keeps the
// calls in order.
func (s *Session) tell(committed txn.ID) {
	s.told.Lock()
	defer s.told.Unlock()
	if committed <= s.told.committed {
		return
	}
	s.told.committed = committed
	if s.c.Events.Committed != nil {
		s.c.Events.Committed(committed)
	}
}
