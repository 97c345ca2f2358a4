package replication

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"time"

	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/session"
	"github.com/waltz-log/waltz/metadata"
)

// step tells the leader about an event and carries out what the leader decides. That can
// commit transactions. For example, a replica that begins to count may already have
// written them.
func (s *Session) step(e session.Event) { s.stepAfter("", e) }

// stepAfter is step for an event that is the answer of a storage.
func (s *Session) stepAfter(storage string, e session.Event) {
	s.mu.Lock()
	if s.mu.err != nil {
		s.mu.Unlock()
		return
	}
	if t := s.mu.troubles[storage]; t != nil {
		t.err = nil // it answers; the leader decides whether it can take part
	}
	start := s.mu.leader.Start()
	s.performLocked(s.mu.leader.Step(e))
	if s.mu.leader.Start() > start {
		s.wakeLocked()
	}
	s.watchMajorityLocked()
	committed, isOpen := s.settleLocked(), s.mu.isOpen
	s.mu.Unlock()
	if isOpen {
		s.tell(committed)
	}
}

// performLocked carries out the leader's outputs in their order. Slow calls run in
// goroutines, and their results come back as events. The leader asks for one call at a
// time to the metadata and to each storage.
func (s *Session) performLocked(out []session.Output) {
	for _, o := range out {
		switch o := o.(type) {
		case session.LoadM:
			s.goDo(s.loadM)
		case session.ChangeM:
			version := s.mu.version
			s.goDo(func() { s.changeM(o.M, version) })
		case session.SendAsk:
			s.goDo(func() { s.call(o.Storage, o) })
		case session.SendOpen:
			s.goDo(func() { s.call(o.Storage, o) })
		case session.SendTruncate:
			s.goDo(func() { s.call(o.Storage, o) })
		case session.SendCopy:
			sources := s.mu.leader.Sources(o)
			s.goDo(func() { s.sendCopy(o, sources) })
		case session.SendInstall:
			s.goDo(func() { s.call(o.Storage, o) })
		case session.SendTrim:
			s.goDo(func() { s.sendTrim(o) })
		case session.Opened:
			s.openedLocked(o)
		case session.Ready:
			s.readyLocked(o)
		case session.Unfit:
			s.stepLater(s.troubleLocked(o.Storage, "replica cannot take part", o.Err), session.Retry{Storage: o.Storage})
			s.mu.troubles[o.Storage].err = o.Err
		case session.Switchable:
			s.switchableLocked(o)
		case session.Ended:
			s.finishLocked(o.Err)
		}
	}
}

// goDo runs f in a goroutine. The session waits for it when it ends. goDo must be called
// with mu held, and not after the session has ended.
func (s *Session) goDo(f func()) { s.wg.Go(f) }

func (s *Session) openedLocked(o session.Opened) {
	// Forget storages that were only asked what they have promised.
	maps.DeleteFunc(s.mu.troubles, func(storage string, _ *trouble) bool { return !s.mu.leader.Wants(storage) })
	s.id, s.start, s.mu.isOpen = s.mu.leader.Session(), o, true
	s.mu.flow.Begin(s.id, o.High, o.HighStamp)
	s.told.committed = o.High // without the lock: nobody calls tell before isOpen is set
	close(s.opened)
	s.goDo(s.runRounds)
	if s.c.HealEvery > 0 {
		s.goDo(s.heal)
	}
	s.c.Logger.Info("store session opened", "session", int64(s.mu.leader.Session()), "high_water_mark", int64(o.High))
}

// loadM reads M. If that fails while the session opens, the attempt ends. An open session
// can go on without M, so it tries again, even if the metadata has lost M.
func (s *Session) loadM() {
	pauses := retry.Backoff{Min: s.c.Backoff, Max: s.c.BackoffMax}
	for {
		m, version, err := metadata.LoadPartition(s.ctx, s.c.Metadata, s.c.Partition)
		if err == nil {
			s.mu.Lock()
			s.mu.version = version
			s.mu.Unlock()
			s.step(session.Loaded{M: m, Draw: txn.SessionID(rand.Int64N(session.DrawMax))})
			return
		}
		if !s.isOpen() {
			s.finish(fmt.Errorf("read the state of partition %d: %w", s.c.Partition, err))
			return
		}
		if pauses.Wait(s.ctx) != nil {
			return
		}
	}
}

// changeM changes M by compare-and-set on the version that was last read or written (rule
// 1).
func (s *Session) changeM(m session.PartitionState, version metadata.Version) {
	version, err := metadata.SavePartition(s.ctx, s.c.Metadata, s.c.Partition, m, version)
	switch {
	case err == nil:
		s.mu.Lock()
		s.mu.version = version
		s.mu.Unlock()
		s.step(session.Changed{})
	case errors.Is(err, metadata.ErrVersion), errors.Is(err, metadata.ErrUnknown), s.isOpen():
		s.c.Logger.Warn("metadata of the partition was not changed", "error", err)
		// Wait, so that a change that fails at once is not tried again at full speed.
		if s.isOpen() && !errors.Is(err, metadata.ErrVersion) && retry.Sleep(s.ctx, s.c.Backoff) != nil {
			return
		}
		s.step(session.NotChanged{})
	default:
		s.finish(fmt.Errorf("change the state of partition %d: %w", s.c.Partition, err))
	}
}

func (s *Session) isOpen() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.isOpen
}

var errUnreachable = errors.New("storage is not known to this server")

// call sends a message to a storage and tells the leader the result.
func (s *Session) call(storage string, o session.Output) {
	to, ok := s.c.Storage(storage)
	if !ok {
		s.replicaFailed(storage, errUnreachable)
		return
	}
	ctx, cancel := context.WithTimeoutCause(s.ctx, s.c.AnswerMax, s.noAnswer())
	defer cancel()
	e, err := request(ctx, amongMembers{to, s}, o)
	if err != nil {
		if ctx.Err() != nil {
			err = context.Cause(ctx)
		}
		s.replicaFailed(storage, err)
		return
	}
	s.stepAfter(storage, e)
}

// request sends a message of the leader to a storage and returns the answer.
func request(ctx context.Context, to Storage, o session.Output) (session.Event, error) {
	switch o := o.(type) {
	case session.SendAsk:
		return session.Answer(o.Storage, to.Confirm(ctx, o.Message))
	case session.SendOpen:
		p, err := to.Open(ctx, o.Message)
		return session.Promised{Storage: o.Storage, Promise: p}, err
	case session.SendTruncate:
		return session.Truncated{Storage: o.Storage, Replica: o.Message.Replica}, to.Truncate(ctx, o.Message)
	case session.SendCopy:
		end, _ := o.Message.Records.End()
		return session.Copied{Storage: o.Storage, Replica: o.Message.Replica, Last: end.ID}, to.Copy(ctx, o.Message)
	case session.SendInstall:
		return session.Installed{Storage: o.Storage, Replica: o.Message.Replica}, to.Install(ctx, o.Message)
	}
	return nil, fmt.Errorf("%T is not a message to a storage", o)
}

// noAnswer returns the cause for ending a call that takes too long.
func (s *Session) noAnswer() error { return fmt.Errorf("%w for %v", ErrNoAnswer, s.c.AnswerMax) }

// replicaFailed takes a replica out of the session and lets it try again later.
func (s *Session) replicaFailed(storage string, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.replicaFailedLocked(storage, err)
}

func (s *Session) replicaFailedLocked(storage string, err error) {
	if s.mu.err != nil {
		return
	}
	wait := s.troubleLocked(storage, "replica failed", err)
	s.mu.troubles[storage].err = err
	s.unlinkLocked(storage)
	s.performLocked(s.mu.leader.Step(session.Failed{Storage: storage, Err: err}))
	if s.watchMajorityLocked(); s.mu.err == nil {
		s.stepLater(wait, session.Retry{Storage: storage})
	}
	s.followFlowLocked()
}

// stepLater is step after a wait.
func (s *Session) stepLater(wait time.Duration, e session.Event) {
	s.goDo(func() {
		if retry.Sleep(s.ctx, wait) == nil {
			s.step(e)
		}
	})
}
