package sequencer

import "github.com/waltz-log/waltz/internal/base/txn"

const (
	losersMax = 1024 // locks; if more are lost, all are forgotten
	// lossLife is how long a loss is remembered, in microseconds of the partition's clock.
	lossLife txn.Timestamp = 5_000_000
)

// losers remembers the locks on which clients have lately lost a conflict. The next other client
// that takes such a lock is told, so that it can let the loser have a turn. That is only a hint:
// no check depends on it.
type losers struct {
	locks map[txn.LockHash]loss
	until txn.Timestamp // when the newest loss expires
}

// loss says who has lost on a lock.
type loss struct {
	client Client // nil if there are several
	until  txn.Timestamp
}

// lost notes that a client has lost a conflict on a lock.
func (l *losers) lost(c Client, hash txn.LockHash, now txn.Timestamp) {
	old, known := l.locks[hash]
	switch {
	case l.locks == nil || !known && len(l.locks) >= losersMax:
		l.locks = map[txn.LockHash]loss{}
	case known && old.client != c && now < old.until:
		c = nil
	}
	l.until = now + lossLife
	l.locks[hash] = loss{c, l.until}
}

// won forgets the losses on the locks that a client takes for write. It reports whether one of
// them was another client's.
func (l *losers) won(c Client, locks []txn.Lock, now txn.Timestamp) (contended bool) {
	if len(l.locks) == 0 {
		return false
	}
	if now >= l.until {
		l.locks = nil
		return false
	}
	for _, lock := range locks {
		if one, ok := l.locks[lock.Hash]; ok && lock.Mode == txn.LockWrite {
			delete(l.locks, lock.Hash)
			contended = contended || one.client != c && now < one.until
		}
	}
	return contended
}

// noteLoss notes the locks that an attempt has lost on.
func (s *Sequencer) noteLoss(from Client, a *txn.Attempt) {
	for _, l := range s.unnamed(a, a.Locks) {
		if l.Mode.Checks() && s.locks.Last(l.Hash) > a.ClientHWM {
			s.losers.lost(from, l.Hash, s.time)
		}
	}
	for _, one := range a.After {
		if id, _ := s.window.Lookup(one.Request); s.locks.Last(one.Lock) > id {
			s.losers.lost(from, one.Lock, s.time)
		}
	}
}
