package server

import (
	"time"

	"github.com/waltz-log/waltz/internal/base/txn"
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
	Retention   RetentionStats
}

// RetentionStats is a snapshot of trimming and of reads of the archive.
type RetentionStats struct {
	ShareBytes int64         // the limit of each partition; 0: none
	Age        time.Duration // the limit; 0: none

	ColdReads, ColdBytes uint64 // that were read from the archive
	ColdReaders          ReaderStats
	ArchiveUnreachable   uint64 // calls that have failed, for trimming or for readers
	ArchiveDamaged       uint64 // calls that have found damage or another history
}

// Stats returns a snapshot. It takes a few microseconds for each partition.
func (s *Server) Stats() Stats {
	s.mu.RLock()
	defer s.mu.RUnlock()
	st := Stats{CacheBytes: s.cache.Bytes(), Subscribers: s.mu.subscribers, Readers: s.readers.hot.Stats(), Retention: s.retentionStats()}
	for _, p := range s.mu.owned {
		if p != nil {
			stats := p.Stats()
			stats.Replicas = replicas(p.session.Load(), stats.HighWaterMark)
			trim := s.retainer.trimmer.Status(stats.Partition)
			stats.Trim = partition.Trim{ExcessBytes: trim.ExcessBytes, ExcessAge: trim.ExcessAge, WaitsFor: string(trim.Reason)}
			stats.LocalStart = p.Start()
			st.Partitions = append(st.Partitions, stats)
		}
	}
	return st
}

func (s *Server) retentionStats() RetentionStats {
	limits := s.retainer.settings.Last()
	cold := s.retainer.cold.Stats()
	trimming := s.retainer.trimmer.Failures()
	return RetentionStats{
		ShareBytes:         limits.Share(s.o.Partitions),
		Age:                limits.Age,
		ColdReads:          cold.Reads,
		ColdBytes:          cold.Bytes,
		ColdReaders:        s.readers.cold.Stats(),
		ArchiveUnreachable: cold.Failures.Unreachable + trimming.Unreachable,
		ArchiveDamaged:     cold.Failures.Damaged + trimming.Damaged,
	}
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
