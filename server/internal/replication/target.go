package replication

import (
	"slices"

	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/core/session"
	"github.com/waltz-log/waltz/metadata"
)

// An operator adds, removes and replaces replicas by changing M's target. An open session
// watches M. It copies the log to the new replicas while appends go on. When all of them
// are near the end, it tells its owner through Switches. The owner closes the session and
// opens the next one on the target, with Config.Prepared. The session can't do that
// itself. Only the owner knows what is in flight, and only the owner keeps the lock table
// and the request window.

// Storage returns a storage by its name in the metadata, or false if it is not known.
func (c Config) Storage(name string) (Storage, bool) {
	s, ok := c.Storages[name]
	if !ok && c.Find != nil {
		s, ok = c.Find(name)
	}
	return s, ok
}

// Switches returns a channel that is readable when the new replicas in M's target have
// almost the whole log. Then a new session on them has little to copy. Prepared returns
// that target.
func (s *Session) Switches() <-chan struct{} { return s.switches }

// Switch makes Switches readable, so that the owner opens the next session.
func (s *Session) Switch() { parallel.Wake(s.switches) }

// Prepared returns the storages of M's target if its new replicas have almost the whole
// log. Pass it to the next session as Config.Prepared. Prepared returns nil if there is
// no such target, or if s is nil.
func (s *Session) Prepared() []string {
	if s == nil {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.mu.prepared)
}

func (s *Session) switchableLocked(o session.Switchable) {
	s.mu.prepared = o.Target
	s.c.Logger.Info("new replicas have almost caught up", "session", int64(s.id), "target", o.Target)
	parallel.Wake(s.switches)
}

// watchM tells the leader when M may have changed. The target may be new, or another
// server may have claimed a session. The leader hears of that here before a storage
// refuses an append.
func (s *Session) watchM() {
	for {
		changes, err := s.c.Metadata.Watch(s.ctx, metadata.PartitionKey(s.c.Partition))
		if err == nil {
			s.step(session.Touched{}) // M may have changed before the watch began
			for range changes {
				s.step(session.Touched{})
			}
		}
		if retry.Sleep(s.ctx, s.c.Backoff) != nil {
			return
		}
	}
}
