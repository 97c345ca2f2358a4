package server

import (
	"github.com/waltz-log/waltz/internal/txn"
	"github.com/waltz-log/waltz/server/internal/budget"
	"github.com/waltz-log/waltz/server/internal/partition"
	"github.com/waltz-log/waltz/server/internal/replication"
)

// PartitionStats is a snapshot of one partition.
type PartitionStats = partition.Stats

// ReaderStats is a snapshot of the budget for feeds and reads.
type ReaderStats = budget.Stats

// Stats is a snapshot of a server.
type Stats struct {
	CacheBytes  int
	Subscribers int
	Partitions  []PartitionStats
	Readers     ReaderStats
}

// Stats returns a snapshot. It takes a few microseconds for each partition.
func (s *Server) Stats() Stats {
	s.mu.RLock()
	defer s.mu.RUnlock()
	st := Stats{CacheBytes: s.cache.Bytes(), Subscribers: s.mu.subscribers, Readers: s.readers.Stats()}
	for _, p := range s.mu.owned {
		if p != nil {
			stats := p.Stats()
			stats.Replicas = replicas(p.session.Load(), stats.HighWaterMark)
			st.Partitions = append(st.Partitions, stats)
		}
	}
	return st
}

// replicas describes the replicas of a session. The result is empty if there is no open
// session.
func replicas(session *replication.Session, committed txn.ID) (r partition.Replicas) {
	if session == nil || session.Err() != nil {
		return r
	}
	st := session.Stats()
	for _, one := range st.Replicas {
		if one.Counts {
			r.Counting++
		}
		if !one.Current {
			r.CatchingUp++
		}
		r.Each = append(r.Each, partition.Replica{Storage: one.Storage, Counting: one.Counts, Lag: max(0, int64(committed-one.Last))})
	}
	for _, storage := range st.Away {
		r.Each = append(r.Each, partition.Replica{Storage: storage, Away: true})
	}
	r.Away, r.CopiedBytes = len(st.Away), st.CopiedBytes
	return r
}
