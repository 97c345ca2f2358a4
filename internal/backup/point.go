package backup

import (
	"fmt"
	"slices"
	"time"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/text/plural"
)

// RecoveryPoint says where all partitions ended at about one moment. It has the high-water marks
// that the storage nodes have confirmed in three collections, of which each began after the last
// one had ended. The slices are by partition, and never change.
//
// A transaction that was acknowledged before another one was sent precedes it. Whatever the clocks
// say, Mark has all that precedes a transaction of Low, and High all that precedes one of Mark. If
// Mark equals one of the others, it is therefore consistent. [Reader.CompleteCut] handles the rest.
type RecoveryPoint struct {
	Low, Mark, High []txn.ID
	// Time is when the collection of Mark began, by the clock of the backup's process.
	Time txn.Timestamp
}

// storedPoint is a recovery point in an index. Its time is the index's Complete.
type storedPoint struct {
	// Behind skips the partitions whose three marks are at their end after the object.
	Behind []storedMarks `json:"behind,omitempty"`
}

type storedMarks struct {
	Partition int    `json:"partition"`
	Low       txn.ID `json:"low"`
	Mark      txn.ID `json:"mark"`
	High      txn.ID `json:"high"`
}

// storedPoint returns the state's recovery point in the form of an index, or nil.
func (s *State) storedPoint() *storedPoint {
	if s.Point == nil {
		return nil
	}
	stored := &storedPoint{}
	for p, e := range s.Ends {
		if s.Point.Low[p] != e.Last {
			stored.Behind = append(stored.Behind, storedMarks{p, s.Point.Low[p], s.Point.Mark[p], s.Point.High[p]})
		}
	}
	return stored
}

// loadPoint takes the recovery point of an index. The state must include the index's object.
func (s *State) loadPoint(x *index) error {
	if x.Point == nil {
		return nil
	}
	point := &RecoveryPoint{Low: s.Last(), Mark: s.Last(), High: s.Last(), Time: x.Complete}
	for _, m := range x.Point.Behind {
		p := m.Partition
		if p < 0 || p >= len(s.Ends) || !slices.IsSorted([]txn.ID{txn.None, m.Low, m.Mark, m.High, s.Ends[p].Last}) {
			return fmt.Errorf("has a malformed recovery point for partition %d", p)
		}
		point.Low[p] = m.Low
		point.Mark[p] = m.Mark
		point.High[p] = m.High
	}
	s.setPoint(point)
	return nil
}

// setPoint makes a point the state's latest. Its time may be before that of the last one, because
// the clock was set back.
func (s *State) setPoint(point *RecoveryPoint) {
	s.Point = point
	for p := range s.Ends {
		s.Ends[p].Complete = point.Time
	}
}

// AtMost reports whether no partition's ID in a is above that in b.
func AtMost(a, b []txn.ID) bool {
	for p := range a {
		if a[p] > b[p] {
			return false
		}
	}
	return true
}

// Exceeds reports whether a cut has transactions that were committed after the recovery point.
// Without a point, that is not known, and the result is false.
func (s *State) Exceeds(cut []txn.ID) bool { return s.Point != nil && !AtMost(cut, s.Point.High) }

// ClockSlack is how far two times may be out of order before a clock counts as wrong.
const ClockSlack = time.Minute

// FromFuture returns the partitions whose last transaction has a time after the moment at which
// it is known to have existed: that of the recovery point, or else now.
func (s *State) FromFuture(now time.Time) []txn.Partition {
	var all []txn.Partition
	for p, e := range s.Ends {
		existed := now
		if s.Point != nil && e.Last <= s.Point.High[p] && s.Point.Time.Time().Before(now) {
			existed = s.Point.Time.Time()
		}
		if e.Last != txn.None && e.Time.Time().Sub(existed) > ClockSlack {
			all = append(all, txn.Partition(p))
		}
	}
	return all
}

// ClockWarnings describes the times in a backup that can't be right.
func (s *State) ClockWarnings(now time.Time) (warnings []string) {
	if complete := s.Complete().Time(); len(s.Ends) > 0 && complete.Sub(now) > ClockSlack {
		warnings = append(warnings, fmt.Sprintf("complete_until, %s, is in the future: check the clocks of the backup's machine and of this one", complete.Format(time.RFC3339Nano)))
	}
	future := s.FromFuture(now)
	if len(future) == 0 {
		return warnings
	}
	effect := "A restore up to a time may be cut early, but not one with --until complete"
	if s.Point == nil {
		effect = "The backup has no recovery point, so a restore with --until complete or a time may be cut early"
	}
	return append(warnings, fmt.Sprintf("the backup has transactions from the future in %s, such as %s in partition %d: check the clocks of the servers and of the backup's machine. %s",
		plural.Count(len(future), "partition"), s.Ends[future[0]].Time.Time().Format(time.RFC3339Nano), future[0], effect))
}
