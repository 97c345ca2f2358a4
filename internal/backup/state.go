package backup

import (
	"fmt"
	"math"
	"slices"

	"github.com/waltz-log/waltz/internal/base/hole"
	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/metadata"
)

// Manifest says which log a backup is of. Only Kinds, Declarations, Retention, LocksMax, Packs and Holes change.
type Manifest struct {
	ClusterKey string              `json:"cluster_key"`
	Name       string              `json:"name"`
	Partitions int                 `json:"partitions"`
	Kinds      []string            `json:"kinds,omitempty"`     // names of kinds of transactions, sorted
	Ancestors  []metadata.Ancestor `json:"ancestors,omitempty"` // the oldest first
	// Declarations is the document that the log's services have published.
	Declarations []byte `json:"declarations,omitempty"`
	// Retention has the log's size limit, age limit and Discard. It is nil if the log has none.
	Retention *metadata.Retention `json:"retention,omitempty"`
	// LocksMax is the log's limit of locks. It is 0 for the default, and if a release before 0.8.0 has written it.
	LocksMax int `json:"locks_max,omitempty"`
	// Packs says that the backup has packs. It is never switched off.
	Packs bool `json:"packs,omitempty"`
	// Begin says, by partition, after which transaction the chain begins. It is nil if the chain
	// begins at 0.
	Begin []End `json:"begin,omitempty"`
	// Earlier is the backup that has the transactions up to Begin. If it is nil, the log has
	// discarded them.
	Earlier *metadata.EarlierArchive `json:"earlier,omitempty"`
	// Holes are transactions that the backup lacks, and whose loss the log has accepted.
	Holes hole.List `json:"holes,omitempty"`
}

// format returns the format version of the backup.
func (m *Manifest) format() uint32 {
	if len(m.Holes) > 0 {
		return 3
	}
	if m.Packs || m.Begin != nil {
		return 2
	}
	return 1
}

// origin returns the state before the first record of the chain.
func (m *Manifest) origin() State {
	s := State{Manifest: *m, Ends: slices.Clone(m.Begin)}
	if m.Begin == nil {
		s.Ends = slices.Repeat([]End{{Last: txn.None}}, m.Partitions)
	}
	return s
}

// chainFirst returns the ID at which the chain begins in each partition.
func (m *Manifest) chainFirst() []txn.ID {
	origin := m.origin()
	return Next(origin.Last())
}

// First returns the first ID of each partition that can be restored. It is 0 unless the log had
// discarded transactions before the backup began.
func (m *Manifest) First() []txn.ID {
	if m.Earlier != nil {
		return make([]txn.ID, m.Partitions)
	}
	return m.chainFirst()
}

// End says where a partition ends in the backup.
type End struct {
	Last  txn.ID        `json:"last"`            // txn.None if the backup has no record of the partition
	Stamp txn.SessionID `json:"stamp,omitempty"` // of Last
	Time  txn.Timestamp `json:"time,omitempty"`  // of Last
	// Complete is a time on the clock of the backup's process. The backup has every transaction that
	// was acknowledged before it. 0 means that no such time is known.
	Complete txn.Timestamp `json:"complete,omitempty"`
}

// State describes a backup up to one of its objects.
type State struct {
	Manifest
	Ends  []End `json:"ends"`  // by partition
	Bytes int64 `json:"bytes"` // of all records
	// Point is the latest recovery point. It is nil before the first one, and if an older release
	// has written the backup. An index has it in a field of its own.
	Point *RecoveryPoint `json:"-"`
}

// Last returns the last ID of each partition.
func (s *State) Last() []txn.ID {
	return xslices.Map(s.Ends, func(e End) txn.ID { return e.Last })
}

// Complete returns the time up to which all partitions are complete. See [End].
func (s *State) Complete() txn.Timestamp {
	least := txn.Timestamp(math.MaxInt64)
	for _, e := range s.Ends {
		least = min(least, e.Complete)
	}
	return least
}

// Size returns the number of records from [Manifest.First] on, and the bytes of those in the chain.
func (s *State) Size() (records, bytes int64) {
	for p, first := range s.First() {
		records += s.Holes.Outside(hole.Of(txn.Partition(p), first, s.Ends[p].Last)).Count()
	}
	return records, s.Bytes
}

func (s *State) wellFormed() bool {
	switch {
	case s.Partitions < 1 || len(s.Ends) != s.Partitions:
		return false
	case s.Begin == nil:
		return s.Earlier == nil
	}
	return len(s.Begin) == s.Partitions && (s.Earlier == nil || len(s.Earlier.Cuts) == s.Partitions)
}

func (s *State) clone() State {
	c := *s
	c.Ends = slices.Clone(s.Ends)
	return c
}

// add moves the end of a partition over a frame, or returns why the frame does not fit there.
func (s *State) add(f frame) error {
	if f.Partition < 0 || int(f.Partition) >= len(s.Ends) {
		return fmt.Errorf("records of partition %d, but the log has %d partitions", f.Partition, len(s.Ends))
	}
	s.passHole(f.Partition, f.First-1)
	e := &s.Ends[f.Partition]
	switch {
	case f.LeftOut > 0:
		return fmt.Errorf("records of partition %d without their data", f.Partition)
	case f.First != e.Last+1:
		return fmt.Errorf("transaction %d of partition %d where %d is due", f.First, f.Partition, e.Last+1)
	case f.bytes.TrustedStamp() < e.Stamp:
		return fmt.Errorf("transaction %d of partition %d with stamp %d after stamp %d", f.First, f.Partition, f.bytes.TrustedStamp(), e.Stamp)
	}
	e.Last, e.Stamp, e.Time = f.Last, f.LastStamp, f.LastTime
	s.Bytes += int64(len(f.bytes))
	return nil
}

// frame is a checked frame.
type frame struct {
	record.Span
	bytes record.Frame
}

func checkFrame(f record.Frame) (frame, error) {
	span, err := f.Check()
	return frame{span, f}, err
}
