package storage

import (
	"fmt"
	"maps"
	"slices"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/storage/internal/damage"
	"github.com/waltz-log/waltz/storage/internal/journal"
	"github.com/waltz-log/waltz/storage/internal/replicas"
	"github.com/waltz-log/waltz/storage/internal/segment"
)

// recover replays the journal and finds the segments of each replica. No other goroutine of
// the storage runs yet.
func (s *Storage) recover(adopt func(txn.Partition, *replicas.State, *segment.Log) error) (journal.Found, error) {
	v := replicas.NewRecovery(s.folder.journal(), s.start)
	found, err := journal.Replay(s.o.FS, s.folder.journal(), s.o.ClusterKey, v)
	if err != nil {
		return found, err
	}
	logs, err := s.openLogs()
	if err != nil {
		return found, err
	}
	onDisk := map[txn.Partition]bool{}
	for p, log := range logs {
		onDisk[p] = len(log.Extents()) > 0
	}
	v.End(onDisk)
	for _, d := range v.Oddities {
		s.noteOdd(d)
	}
	for _, p := range slices.Sorted(maps.Keys(v.Replicas)) {
		if err := adopt(p, v.Replicas[p], logs[p]); err != nil {
			return found, fmt.Errorf("partition %d: %w", p, err)
		}
	}
	return found, nil
}

// openLogs lists the segments of every partition that has a folder.
func (s *Storage) openLogs() (map[txn.Partition]*segment.Log, error) {
	all, err := s.folder.partitions()
	if err != nil {
		return nil, fmt.Errorf("list partitions: %w", err)
	}
	logs := map[txn.Partition]*segment.Log{}
	for _, p := range all {
		if logs[p], err = s.openLog(p); err != nil {
			return nil, err
		}
	}
	return logs, nil
}

func (s *Storage) openLog(p txn.Partition) (*segment.Log, error) {
	return segment.Open(segment.Config{
		FS: s.o.FS, Dir: s.folder.partition(p), Cluster: s.o.ClusterKey, Partition: p,
		Bytes: s.o.SegmentBytes, Files: s.files,
		Odd: func(file, why string) {
			s.noteOdd(&DamagedError{Partition: p, First: 0, Last: txn.None, File: file, Reason: why})
		},
	})
}

// adopt joins a replica with its segments. The segments are right up to InSegments.
// Records above it are cut, and written again from the journal. If the state of the
// replica was lost, adopt does not touch its segments.
func (s *Storage) adopt(p txn.Partition, state *replicas.State, log *segment.Log) (err error) {
	if log == nil {
		if err := s.folder.makePartition(p); err != nil {
			return err
		}
		if log, err = s.openLog(p); err != nil {
			return err
		}
	}
	r := &replica{State: state, log: log}
	s.mu.replicas[p] = r
	if state.Trims() {
		s.noteTrimLocked(r)
	}
	for _, c := range state.Tail {
		s.mu.space.replayed += int64(c.Len)
	}
	if state.ClosedBy != nil {
		s.reportDamage(state.ClosedBy, s.o.Remedies.Journal)
	}
	if stateLost(state) {
		return nil
	}
	if state.Now.Start > 0 && state.InSegments < state.Now.Start {
		// All segments are trimmed. The flusher removes them, once the journal has synced
		// what was replayed.
		return nil
	}
	if err := log.Cut(state.InSegments); err != nil {
		if !damage.Is(err) {
			return err
		}
		s.noteDamage(r, err, nil)
	}
	return nil
}

// stateLost reports whether the journal has lost all that it knew of a replica.
func stateLost(state *replicas.State) bool {
	return state.ClosedBy != nil && state.ClosedBy.First == 0 && state.ClosedBy.Last == damage.Unknown
}
