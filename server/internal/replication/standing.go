package replication

import (
	"slices"

	"github.com/waltz-log/waltz/internal/core/session"
)

// Standing returns M, and the storages on whose replicas the session can't rely now, each with its
// last failure. A member that has not failed is among them while it catches up, with an empty text.
func (s *Session) Standing() (m session.PartitionState, out map[string]string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	m, out = s.mu.leader.State(), map[string]string{}
	for _, storage := range m.Replicas() {
		i := slices.IndexFunc(s.mu.links, func(l *link) bool { return l.name == storage })
		_, member := m.Member(storage)
		switch t := s.mu.troubles[storage]; {
		case i < 0 && t != nil && t.err != nil:
			out[storage] = t.err.Error()
		case member && (i < 0 || !s.reliableLocked(s.mu.links[i])):
			out[storage] = ""
		}
	}
	return m, out
}

// reliableLocked reports whether a replica could be part of the majority for the next append.
func (s *Session) reliableLocked(l *link) bool {
	return s.mu.leader.Counts(l.name, l.self) && (l.progress.Current() || l.progress.Took() >= s.mu.leader.Committed())
}
