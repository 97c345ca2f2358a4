package sequencer

import (
	"slices"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/locktable"
)

// takeAfter handles an attempt that rests on other requests. locks are those of withKeyLock.
func (s *Sequencer) takeAfter(from Client, seq uint64, a *txn.Attempt, locks []txn.Lock) Outcome {
	broken, found := s.checkAfter(a.After)
	switch {
	case !found && !a.AfterCommitted:
		return TooEarly
	case !found:
		s.await(s.next-1, wait{Answer{from, seq, 1, Stale, s.window.Floor()}, a.Request})
		return Accepted
	}
	verdict, id := s.locks.Check(s.unnamed(a, locks), a.ClientHWM)
	switch {
	case broken != txn.None && verdict == locktable.Conflict:
		id = max(id, broken)
	case broken != txn.None:
		verdict, id = locktable.Conflict, broken
	}
	s.decide(from, seq, a, locks, verdict, id)
	return Accepted
}

// checkAfter checks that each lock was last taken by the request that it names, and in this
// session. broken is the highest transaction that stands against that, or None. found is false
// if one of the requests is not in the window.
func (s *Sequencer) checkAfter(after []txn.After) (broken txn.ID, found bool) {
	broken = txn.None
	for _, one := range after {
		id, ok := s.window.Lookup(one.Request)
		if !ok {
			return txn.None, false
		}
		if last := s.locks.Last(one.Lock); last != id || id < s.first {
			broken = max(broken, last, id)
		}
	}
	return broken, true
}

// unnamed returns the locks that are checked against the attempt's high-water mark: those that
// name no request, and always that of the business key. The result is valid until the next call.
func (s *Sequencer) unnamed(a *txn.Attempt, locks []txn.Lock) []txn.Lock {
	s.named, s.others = s.named[:0], s.others[:0]
	for _, one := range a.After {
		s.named = append(s.named, one.Lock)
	}
	slices.Sort(s.named)
	for i, l := range locks {
		if _, named := slices.BinarySearch(s.named, l.Hash); !named || i >= len(a.Locks) {
			s.others = append(s.others, l)
		}
	}
	return s.others
}
