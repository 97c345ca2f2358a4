package session

import (
	"errors"
	"fmt"

	"github.com/waltz-log/waltz/internal/base/txn"
)

// Trim asks a replica to drop the records below Start, which are all committed. The replica keeps
// their part of its session map, so logs are still compared from ID 0.
//
// With Map, it is also for a replica whose log ends before those records do. That log then
// continues at Start, as after a Copy of all that it lacks. This is Raft's InstallSnapshot.
//
// Start may be 0. Then the message only brings Setting and SegmentBytes.
type Trim struct {
	Partition txn.Partition
	Session   txn.SessionID
	Replica   Identity
	Start     txn.ID
	Stamp     txn.SessionID // of the record before Start
	Map       []StampStart  // of the records below Start; empty if the replica is known to have them

	// Setting is the log's retention. A storage keeps it for the case that the metadata is lost, and
	// does not read it. If it is empty, the storage keeps the one that it has. A large one is kept
	// only with the first partitions, so look for the latest one in all replicas.
	Setting []byte
	// SegmentBytes limits the size of the replica's next segments. If it is 0, the limit stays.
	SegmentBytes int64
}

// ErrTrimmed is the answer to a read below the start of a replica. See [TrimmedError].
var ErrTrimmed = errors.New("transactions were trimmed")

// TrimmedError is an [ErrTrimmed] with the first ID that can be read.
type TrimmedError struct {
	Partition txn.Partition
	Start     txn.ID
}

func (e *TrimmedError) Error() string {
	return fmt.Sprintf("%v: partition %d begins at %d", ErrTrimmed, e.Partition, e.Start)
}

// Unwrap returns [ErrTrimmed].
func (e *TrimmedError) Unwrap() error { return ErrTrimmed }

// CheckTrim checks whether the replica may begin at m.Start, and whether that changes its state.
// It does not look at m.Setting and m.SegmentBytes.
//
// An installed replica takes a Trim, too. Rule 6 still holds, because the log never gets shorter at
// its end.
func (s *ReplicaState) CheckTrim(m *Trim) (write bool, err error) {
	if err := s.bound("trim", m.Partition, m.Session, m.Replica); err != nil {
		return false, err
	}
	before := m.Start - 1
	switch {
	case m.Start < 0 || m.Stamp > m.Session:
		return false, s.refuse("trim", m.Session, Malformed, "start %d after stamp %d", m.Start, m.Stamp)
	case before <= s.Last && s.Map.StampAt(before) == m.Stamp:
		return m.Start > s.Start, nil
	case before <= s.Last || len(m.Map) == 0:
		return false, s.refuse("trim", m.Session, Mismatch, "the log lacks %s", recordName(before, m.Stamp))
	}
	below := Map(m.Map)
	if err := below.Check(before); err != nil || below.StampAt(before) != m.Stamp {
		return false, s.refuse("trim", m.Session, Malformed, "its session map does not end with %s", recordName(before, m.Stamp))
	}
	if below.StampAt(s.Last) != s.LastStamp {
		return false, s.refuse("trim", m.Session, Mismatch, "its session map lacks %s", recordName(s.Last, s.LastStamp))
	}
	return true, nil
}

// ApplyTrim drops the records below start. If the log ends before them, it takes their session map,
// and continues at start.
func (s *ReplicaState) ApplyTrim(start txn.ID, below Map) {
	if start <= s.Start {
		return
	}
	before := start - 1
	if before > s.Last {
		s.Map = below.Clone()
		s.Last = before
		s.LastStamp = below.StampAt(before)
	}
	s.Start = start
	s.Committed = max(s.Committed, before)
}

// ReachesStart reports whether a replica's log has come as far as the partition's local start. A
// forced recovery that keeps a replica which has not gives new transactions the IDs of trimmed ones.
// So it is not allowed for a log with an archive.
func (s PartitionState) ReachesStart(p Promise) bool {
	before := s.Start - 1
	return before <= p.Last && Map(p.Map).StampAt(before) == s.StartStamp
}

// startOf returns the local start of the partition if it continues with a replica's log.
func (s PartitionState) startOf(p Promise) txn.ID {
	if s.ReachesStart(p) {
		return max(s.Start, p.Start)
	}
	return p.Start
}

// startingAt returns M with a local start in the log that logMap describes.
func (s PartitionState) startingAt(start txn.ID, logMap Map) PartitionState {
	s.Start = start
	s.StartStamp = logMap.StampAt(start - 1)
	return s
}
