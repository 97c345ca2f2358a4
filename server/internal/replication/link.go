package replication

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/core/flow"
	"github.com/waltz-log/waltz/internal/core/session"
)

// link is the connection to a replica that takes appends. Package flow decides what the
// replica gets. A current replica gets each new group directly from Append. One that is
// behind gets its messages from a goroutine of its own, which runs feed.
type link struct {
	name    string
	storage Storage
	self    session.Identity // every message is bound to it (rule 3)
	ctx     context.Context  // ends with the link
	cancel  context.CancelFunc
	answers chan struct{} // readable after an answer, while feed runs

	// The session's mu protects these.
	progress *flow.Progress
	sender   *sender // for the next messages
	feeding  bool    // feed runs
	full     bool    // its disk is full, and the log says so
	asked    bool    // a Confirm is unanswered
	route    route
}

// sender sends messages of one epoch to a replica. See [flow.Flow.Refused].
type sender struct {
	*link
	epoch int
	done  func(session.Appended, error) // one closure for all messages
}

// readyLocked lets a replica take appends.
func (s *Session) readyLocked(o session.Ready) {
	s.unlinkLocked(o.Storage)
	storage, ok := s.c.Storage(o.Storage)
	// The storage was removed after it had answered. The leader hears of it from another
	// goroutine, since its outputs are being carried out here.
	if !ok {
		s.goDo(func() { s.replicaFailed(o.Storage, errUnreachable) })
		return
	}
	delete(s.mu.troubles, o.Storage)
	l := &link{name: o.Storage, storage: storage, self: o.Replica, answers: make(chan struct{}, 1)}
	l.ctx, l.cancel = context.WithCancel(s.ctx)
	l.progress = s.mu.flow.Add(o.Storage, o.Last)
	s.mu.links = append(s.mu.links, l)
}

// unlinkLocked removes a replica from those that take appends.
func (s *Session) unlinkLocked(storage string) {
	i := slices.IndexFunc(s.mu.links, func(l *link) bool { return l.name == storage })
	if i < 0 {
		return
	}
	l := s.mu.links[i]
	l.cancel()
	s.mu.flow.Remove(l.progress)
	s.mu.links = slices.Delete(s.mu.links, i, i+1)
}

// links returns the replicas that take appends.
func (s *Session) links() []*link {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.mu.links)
}

func (s *Session) senderLocked(l *link) *sender {
	if epoch := l.progress.Epoch(); l.sender == nil || l.sender.epoch != epoch {
		to := &sender{link: l, epoch: epoch}
		to.done = func(a session.Appended, err error) { s.answered(to, a, err) }
		l.sender = to
	}
	return l.sender
}

// followFlowLocked does what a change of the flow requires. It lists the replicas that get
// new groups directly, and feeds the others. It also finds out whether the session is
// stalled: some disks are full, and the other replicas are no majority.
func (s *Session) followFlowLocked() {
	if s.mu.err != nil || !s.mu.flow.Changed() {
		return
	}
	s.mu.current = nil // a new list, since Append reads the old one without mu
	for _, l := range s.mu.links {
		s.sayFullLocked(l)
		if l.progress.Current() {
			s.mu.current = append(s.mu.current, s.senderLocked(l))
		} else if !l.feeding {
			l.feeding = true
			s.goDo(func() { s.feed(l) })
		}
	}
	full := s.mu.flow.Stalled(s.mu.leader.Majority)
	if (s.mu.stalled == nil) != (full == nil) {
		s.mu.stalled = full
		s.wakeLocked() // Close does not wait for full storages
		parallel.Wake(s.stalls)
	}
}

func (s *Session) sayFullLocked(l *link) {
	switch err := l.progress.Full(); {
	case err != nil && !l.full:
		s.c.Logger.Warn("storage is full, it is tried again until there is room", "storage", l.name, "session", int64(s.id), "error", err)
	case err == nil && l.full:
		s.c.Logger.Info("storage has room again", "storage", l.name, "session", int64(s.id))
	}
	l.full = l.progress.Full() != nil
}

// A full disk does not end a session. Its replica gets the same message again and again,
// and the others go on without it. If the others are no majority, the session is stalled.
// Reads go on, and what was appended waits. The owner of the partition is told, so that it
// can refuse new transactions. A new session would not help: it needs room for its claim
// and its promises on the same disk.

// Stalled returns an error that wraps [session.ErrFull] while full disks keep a majority
// of the members from taking appends. Otherwise it returns nil. What was appended is
// committed as soon as there is room.
func (s *Session) Stalled() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.stalled
}

// Stalls returns a channel that is readable after Stalled has changed.
func (s *Session) Stalls() <-chan struct{} { return s.stalls }

// watchLocked starts watch, if it is not running.
func (s *Session) watchLocked() {
	if !s.mu.watching {
		s.mu.watching = true
		s.goDo(s.watch)
	}
}

// watch looks every Config.RetryFull for replicas that owe an answer and are silent, until
// nothing is unanswered.
func (s *Session) watch() {
	for retry.Sleep(s.ctx, s.c.RetryFull) == nil {
		s.mu.Lock()
		s.mu.watching = s.mu.flow.Tick()
		goOn := s.mu.watching
		s.mu.Unlock()
		if !goOn {
			return
		}
		for _, l := range s.links() {
			s.checkSilent(l)
		}
	}
}

// checkSilent asks a silent replica whether the appends that it has taken wait for room on
// its disk. If they don't, the replica fails after Config.AnswerMax.
func (s *Session) checkSilent(l *link) {
	full := error(nil)
	if r, ok := l.storage.(Fuller); ok {
		full = r.Full()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	silent := time.Duration(l.progress.Silent()-1) * s.c.RetryFull // at least; the first interval was not a whole one
	switch {
	case l.progress.Silent() == 0 || l.progress.Gone():
	case full != nil:
		s.mu.flow.Full(l.progress, full)
	case silent >= s.c.AnswerMax:
		s.replicaFailedLocked(l.name, fmt.Errorf("%w for %v to appends after transaction %d", ErrNoAnswer, silent, l.progress.Took()))
	}
	s.followFlowLocked()
}
