package replication

import (
	"context"
	"errors"
	"time"

	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/flow"
	"github.com/waltz-log/waltz/internal/core/session"
)

var errNobodyToReadFrom = errors.New("no other storage has the records")

// busyWait is how long to wait when the queue of a storage is full. In about this time
// the storage writes a part of it.
const busyWait = 2 * time.Millisecond

// feed sends a replica what it lacks, until it is current or gone.
func (s *Session) feed(l *link) {
	for {
		step, to, committed := s.next(l)
		switch step.Do {
		case flow.Nothing:
			return
		case flow.Await:
			select {
			case <-l.answers:
			case <-l.ctx.Done():
			}
		case flow.PauseBusy:
			_ = retry.Sleep(l.ctx, busyWait)
		case flow.PauseFull:
			_ = retry.Sleep(l.ctx, s.c.RetryFull)
		case flow.Read:
			s.readFor(l, step.Group)
		case flow.Send:
			if err := l.storage.TryAppend(s.message(to, step.Group, committed), to.done); err != nil {
				s.notTaken(to, err)
			}
		}
	}
}

// next returns what to do for a replica, with the sender of its next message and the last
// committed ID.
func (s *Session) next(l *link) (flow.Step, *sender, txn.ID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.err != nil {
		return flow.Step{}, nil, 0
	}
	step := s.mu.flow.Next(l.progress)
	switch step.Do {
	case flow.Nothing:
		l.feeding = false
		s.followFlowLocked()
		s.caughtUpLocked(l)
	case flow.Send:
		s.watchLocked()
	}
	return step, s.senderLocked(l), s.mu.leader.Committed()
}

// readFor reads records that a replica lacks from another storage. If none can return them,
// that is not the replica's fault. It keeps its place, and readFor waits before it returns.
func (s *Session) readFor(l *link, g flow.Group) {
	ctx, cancel := context.WithTimeoutCause(l.ctx, s.c.AnswerMax, s.noAnswer())
	defer cancel()
	frame, err := s.readWithout(ctx, l, g.Prev+1, g.Last, s.c.CopyMax)
	last := txn.None
	if err == nil {
		last, err = lastOf(frame, g.Prev+1, g.Last)
	}
	s.mu.Lock()
	if errors.Is(err, session.ErrTrimmed) && !l.progress.Gone() {
		s.replicaFailedLocked(l.name, err) // when it is opened again, it continues at the start
		s.mu.Unlock()
		return
	}
	if err != nil {
		wait := s.troubleLocked(l.name, "replica can't be caught up", err)
		s.mu.Unlock()
		_ = retry.Sleep(l.ctx, wait)
		return
	}
	defer s.mu.Unlock()
	s.copiedLocked(l.name, len(frame), g.Prev+1, g.Last)
	g.Frame, g.Last = frame, last
	s.mu.flow.Found(l.progress, g)
}
