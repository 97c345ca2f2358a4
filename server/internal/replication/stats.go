package replication

import (
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/base/txn"
)

// ReplicaStats describes one replica that takes the session's appends.
type ReplicaStats struct {
	Storage string
	Current bool   // it gets new records directly; otherwise it is catching up
	Counts  bool   // it counts towards a majority, since M records it
	Full    bool   // its disk is full
	Last    txn.ID // last transaction that it has answered
	Unacked int    // bytes sent to it and not answered
}

// Stats is a snapshot of a session.
type Stats struct {
	Replicas    []ReplicaStats // those that take appends, by name
	Away        []string       // names of those that were tried and don't take appends
	QueueBytes  int            // appended and not committed
	KeptBytes   int            // committed, and kept for replicas that catch up
	Confirming  bool           // a Confirm is running
	CopiedBytes uint64         // copied so far to replicas that caught up

	// Unfit has the storages whose replicas can't take part until an operator does
	// something, with the reason.
	Unfit map[string]error
}

// Stats returns a snapshot.
func (s *Session) Stats() Stats {
	s.mu.Lock()
	defer s.mu.Unlock()
	st := Stats{QueueBytes: s.mu.flow.Bytes(), KeptBytes: s.mu.flow.KeptBytes(), CopiedBytes: s.mu.copied, Confirming: s.mu.round != nil}
	st.Unfit = s.mu.leader.Unfit()
	for _, l := range s.mu.links {
		st.Replicas = append(st.Replicas, ReplicaStats{
			Storage: l.name, Current: l.progress.Current(), Counts: s.mu.leader.Counts(l.name, l.self), Full: l.full,
			Last: l.progress.Took(), Unacked: l.progress.Unanswered(),
		})
	}
	for storage := range s.mu.troubles {
		if !slices.ContainsFunc(s.mu.links, func(l *link) bool { return l.name == storage }) {
			st.Away = append(st.Away, storage)
		}
	}
	slices.SortFunc(st.Replicas, func(a, b ReplicaStats) int { return strings.Compare(a.Storage, b.Storage) })
	slices.Sort(st.Away)
	return st
}
