package sequencer

import (
	"slices"

	"github.com/waltz-log/waltz/internal/base/txn"
)

// Keys knows the idempotency keys and named requests of committed transactions for longer than the lock table.
type Keys interface {
	// Find returns the last transaction that took such a lock, or None.
	Find(lock txn.LockHash) txn.ID
}

// TakeOnce is Take for an attempt with [txn.OnceByRequest] or [txn.OnceByKey]. A repeat conflicts with the transaction
// that it repeats. complete says that keys has all that it should. The log is never searched.
func (s *Sequencer) TakeOnce(from Client, seq uint64, a *txn.Attempt, keys Keys, complete bool) Outcome {
	if _, committed := s.window.Lookup(a.Request); committed {
		return s.Take(from, seq, a, s.next)
	}
	if id := s.repeated(a, keys); id != txn.None {
		s.await(id, wait{Answer{from, seq, 1, Conflict, id}, a.Request})
		return Accepted
	}

	floor := s.locks.Floor()
	if floor != txn.None && !complete || floor > s.committed {
		return KeysUnknown
	}
	if a.SentHWM == txn.OnceByKey && !slices.ContainsFunc(a.Locks, func(l txn.Lock) bool { return l.Mode.Checks() }) {
		a.ClientHWM = max(a.ClientHWM, floor) // only its key could be stale, and that is checked
	}
	return s.Take(from, seq, a, s.next)
}

// repeated returns the transaction that has the attempt's key or named request, or None.
func (s *Sequencer) repeated(a *txn.Attempt, keys Keys) txn.ID {
	if a.SentHWM == txn.OnceByKey && len(a.Key) > 0 {
		key := txn.HashKey(a.Key)
		if id := max(s.locks.Last(key), keys.Find(key)); id != txn.None {
			return id
		}
	}

	n := len(a.Locks)
	if n < 2 || a.Locks[n-2].Hash != txn.RequestIDMarker {
		return txn.None
	}
	request := a.Locks[n-1].Hash
	return max(s.locks.Last(request), keys.Find(request))
}
