package reservations

import "github.com/waltz-log/waltz/internal/base/txn"

// use says how a lock is taken.
type use uint8

const (
	checked use = 1 << iota // for read or write
	marked                  // for write or append
)

func useOf(m txn.LockMode) (u use) {
	if m.Checks() {
		u |= checked
	}
	if m.Marks() {
		u |= marked
	}
	return u
}

// conflicts reports whether one of two uses marks what the other one checks.
func (u use) conflicts(other use) bool {
	return u&checked != 0 && other&marked != 0 || u&marked != 0 && other&checked != 0
}

// lockSet is a set of locks with their uses.
type lockSet struct {
	whole bool // it has every lock, for write
	uses  map[txn.LockHash]use
}

func (s *lockSet) add(hash txn.LockHash, u use) {
	if s.uses == nil {
		s.uses = map[txn.LockHash]use{}
	}
	s.uses[hash] |= u
}

func (s *lockSet) addAll(other *lockSet) {
	s.whole = s.whole || other.whole
	for hash, u := range other.uses {
		s.add(hash, u)
	}
}

func (s *lockSet) empty() bool { return !s.whole && len(s.uses) == 0 }

// overlaps reports whether a transaction with one set can make one with the other set conflict.
func (s *lockSet) overlaps(other *lockSet) bool {
	if s.empty() || other.empty() {
		return false
	}
	if s.whole || other.whole {
		return true
	}
	for hash, u := range other.uses {
		if u.conflicts(s.uses[hash]) {
			return true
		}
	}
	return false
}

// excludes reports whether a transaction with some locks makes one with the set conflict.
func (s *lockSet) excludes(locks []txn.Lock) bool {
	for _, l := range locks {
		if l.Mode.Marks() && (s.whole || s.uses[l.Hash]&checked != 0) {
			return true
		}
	}
	return false
}
