// Package history notices when transactions from a feed and marks from a database belong to
// different histories of a partition, because the log has lost its tail.
//
// It needs no I/O. Stamps never decrease within a history, and reused IDs get a new stamp. So a mark of
// another history breaks that order, at the latest when a complete feed reaches its ID.
package history

import (
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/waltz-log/waltz/waltz"
)

// ErrLost means that the log has lost transactions. Stamps can't tell which of two histories is the lost
// one. It matches [waltz.ErrUnavailable], because a new snapshot may succeed.
var ErrLost = fmt.Errorf("%w: the log has lost transactions", waltz.ErrUnavailable)

// Refused reports whether the log has refused a position because it does not have that transaction.
func Refused(err error) bool {
	return errors.Is(err, waltz.ErrDiverged) || errors.Is(err, waltz.ErrOutOfRange)
}

// spansMax is how many stamps are remembered.
const spansMax = 16

// Seen is what was seen of one partition. Its methods may be called concurrently.
type Seen struct {
	mu    sync.Mutex
	spans []span // in ascending order
}

// span has the lowest and the highest ID that were seen with a stamp.
type span struct {
	stamp       waltz.Stamp
	first, last waltz.ID
}

// Add adds a transaction. If that contradicts another one, Add returns [ErrLost] instead.
func (s *Seen) Add(id waltz.ID, stamp waltz.Stamp) error {
	if stamp <= 0 || id == waltz.None {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	at := len(s.spans)
	for i, other := range slices.Backward(s.spans) {
		switch {
		case other.stamp < stamp && other.last >= id, other.stamp > stamp && other.first <= id:
			return ErrLost
		case other.stamp >= stamp:
			at = i
		}
	}
	if at == len(s.spans) || s.spans[at].stamp != stamp {
		s.spans = slices.Insert(s.spans, at, span{stamp, id, id})
	}
	s.spans[at].first = min(s.spans[at].first, id)
	s.spans[at].last = max(s.spans[at].last, id)
	s.spans = s.spans[max(0, len(s.spans)-spansMax):]
	return nil
}

// AddBatch is like [Seen.Add], for the next batch of a feed.
func (s *Seen) AddBatch(b *waltz.Batch) error {
	all := b.Transactions
	for i := range all {
		if i == 0 || i == len(all)-1 || all[i-1].Stamp != all[i+1].Stamp {
			if err := s.Add(all[i].ID, all[i].Stamp); err != nil {
				return err
			}
		}
	}
	return s.Add(b.HighWaterMark, b.Stamp)
}

// Last returns the last transaction, which any loss includes. Its ID is None if there is none.
func (s *Seen) Last() (waltz.ID, waltz.Stamp) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.spans) == 0 {
		return waltz.None, 0
	}
	last := s.spans[len(s.spans)-1]
	return last.last, last.stamp
}

// Reset forgets everything.
func (s *Seen) Reset() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.spans = nil
}
