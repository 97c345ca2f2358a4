// Package locktable decides whether a transaction was computed from stale state
// (I5). For the recent transactions of one partition, it remembers which one last
// took each lock for write or append. The package does no I/O and has no clock.
//
// The answers are exact. A conflict names a transaction that really took the
// lock, and no conflict above the client's high-water mark is missed. The table
// forgets old transactions. The *floor* is the highest transaction ID that it has
// forgotten a lock of. A client whose high-water mark is below the floor gets the
// answer Stale, because the table can't know. A hashed table of fixed size was
// rejected: it forgets nothing, but it reports conflicts that never happened.
//
// Each taken lock is a mark of 16 bytes. The marks are kept in a ring, ordered by
// transaction ID, and an index leads from a lock's hash to its last mark. Both
// double in size when they are full, so an idle partition needs very little
// memory.
package locktable

import (
	"github.com/waltz-log/waltz/internal/base/probe"
	"github.com/waltz-log/waltz/internal/base/txn"
)

// Verdict is the outcome of Check.
type Verdict uint8

// The verdicts.
const (
	OK       Verdict = iota
	Conflict         // the returned transaction took one of the locks
	Stale            // the high-water mark is below the returned floor
)

// A mark records that transaction id took a lock.
type mark struct {
	hash txn.LockHash
	id   txn.ID
}

// Table is the lock table of one partition. Use New to make one. It is not safe
// for concurrent use.
type Table struct {
	transactionsMax int
	marksMax        int

	ring  []mark // length is a power of two, or 0
	head  uint64 // number of the oldest mark; it lies at head & (len-1)
	tail  uint64 // number of the next mark
	index probe.Index
	floor txn.ID
}

// New returns an empty table. It will remember the locks of the last
// transactionsMax transactions, but at most marksMax locks. floor is the last
// transaction whose locks the table will not see, or None at the start of a log.
func New(transactionsMax, marksMax int, floor txn.ID) *Table {
	return &Table{transactionsMax: transactionsMax, marksMax: marksMax, floor: floor}
}

// Floor returns the highest transaction ID that the table has forgotten a lock of.
func (t *Table) Floor() txn.ID { return t.floor }

// RaiseFloor makes the floor at least id.
func (t *Table) RaiseFloor(id txn.ID) { t.floor = max(t.floor, id) }

// Marks returns the number of locks in the table.
func (t *Table) Marks() int { return int(t.tail - t.head) }

// Bytes returns the size of the table in bytes.
func (t *Table) Bytes() int { return 16*len(t.ring) + t.index.Bytes() }

// Check decides whether a transaction with these locks, computed from the state at
// high-water mark hwm, may commit. With Conflict it returns the highest
// transaction that took one of the read or write locks after hwm. The client
// should apply that transaction before it tries again. With Stale it returns the
// floor. If both are true, the answer is Conflict, which tells the client more.
func (t *Table) Check(locks []txn.Lock, hwm txn.ID) (Verdict, txn.ID) {
	cause, checks := txn.None, false
	for _, l := range locks {
		if !l.Mode.Checks() {
			continue
		}
		checks = true
		cause = max(cause, t.Last(l.Hash))
	}
	switch {
	case !checks:
		return OK, txn.None
	case cause > hwm:
		return Conflict, cause
	case hwm < t.floor:
		return Stale, t.floor
	}
	return OK, txn.None
}

// Last returns the last transaction that took a lock, or None if the table knows
// of none.
func (t *Table) Last(hash txn.LockHash) txn.ID {
	s := t.find(hash)
	if s < 0 {
		return txn.None
	}
	return t.ring[t.index.At(s)].id
}

func (t *Table) find(hash txn.LockHash) int {
	return t.index.Find(probe.Tag(uint64(hash)), func(pos uint32) bool { return t.ring[pos].hash == hash })
}

// Take records the locks of transaction id, which must be above all earlier IDs.
func (t *Table) Take(locks []txn.Lock, id txn.ID) {
	for _, l := range locks {
		if l.Mode.Marks() {
			t.Mark(l.Hash, id)
		}
	}
}

// Mark records that transaction id took a lock for write or append. IDs must not
// decrease.
func (t *Table) Mark(hash txn.LockHash, id txn.ID) {
	t.evict(id - txn.ID(t.transactionsMax))
	pos := t.push(mark{hash, id})
	if s := t.find(hash); s >= 0 {
		t.index.Set(s, pos)
		return
	}
	t.index.Insert(probe.Tag(uint64(hash)), pos)
}

// evict forgets all marks up to transaction old. If the table is full, it also
// forgets the oldest mark.
func (t *Table) evict(old txn.ID) {
	for t.head != t.tail && (t.Marks() >= t.marksMax || t.oldest().id <= old) {
		m := *t.oldest()
		pos := uint32(t.head & uint64(len(t.ring)-1))
		if s := t.find(m.hash); t.index.At(s) == pos { // otherwise the lock was taken again later
			t.index.Remove(s)
		}
		t.RaiseFloor(m.id)
		t.head++
	}
}

func (t *Table) oldest() *mark { return &t.ring[t.head&uint64(len(t.ring)-1)] }

func (t *Table) push(m mark) uint32 {
	if t.Marks() == len(t.ring) {
		t.grow()
	}
	pos := t.tail & uint64(len(t.ring)-1)
	t.ring[pos] = m
	t.tail++
	return uint32(pos)
}

// grow doubles the ring. All positions change, so it builds a new index.
func (t *Table) grow() {
	old := t.ring
	t.ring = make([]mark, max(64, 2*len(old)))
	n := copy(t.ring, old[t.head&uint64(max(len(old), 1)-1):])
	copy(t.ring[n:], old)
	t.tail, t.head = uint64(len(old)), 0
	t.index = probe.Index{}
	for pos := range old {
		hash := t.ring[pos].hash
		if s := t.find(hash); s >= 0 {
			t.index.Set(s, uint32(pos))
			continue
		}
		t.index.Insert(probe.Tag(uint64(hash)), uint32(pos))
	}
}
