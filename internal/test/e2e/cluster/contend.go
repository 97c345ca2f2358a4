package cluster

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/waltz"
)

// contention remembers the transactions of a load with locks, and their refusals.
type contention struct {
	locks   uint64           // number of different locks; 0 if transactions take none
	asked   map[string]asked // all transactions with locks, by their data, answered or not
	refused []refusal
}

// asked has the locks and the high-water mark that a transaction was appended with.
type asked struct {
	high  txn.ID
	locks []waltz.Lock
}

// refusal is a lock conflict that was reported to a client.
type refusal struct {
	p    txn.Partition
	by   txn.ID // transaction that the conflict names
	data string
}

// draw returns the next transaction of a worker, with random locks. Its high-water mark
// is the last transaction that the partition's subscriber has got.
func (m *Model) draw(r *rand.Rand, p txn.Partition, data string) waltz.Transaction {
	t := waltz.Transaction{Data: []byte(data)}
	if m.contention.locks == 0 || r.IntN(2) == 0 {
		return t
	}
	modes := []waltz.LockMode{waltz.LockRead, waltz.LockWrite, waltz.LockAppend}
	first := r.Uint64N(m.contention.locks)
	for i := range 1 + r.Uint64N(2) {
		t.Locks = append(t.Locks, waltz.Lock{LockID: lockName.ID((first + i) % m.contention.locks), Mode: modes[r.IntN(len(modes))]})
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	t.Unseen = txn.ID(len(m.fed[p]))
	m.contention.asked[data] = asked{t.Unseen - 1, t.Locks}
	return t
}

const lockName waltz.LockName = "account"

// conflicted reports whether the error is a lock conflict or a stale view. It remembers
// lock conflicts.
func (m *Model) conflicted(p txn.Partition, t *waltz.Transaction, err error) bool {
	conflict, refused := errors.AsType[*waltz.LockConflictError](err)
	stale, late := errors.AsType[*waltz.StaleError](err)
	m.mu.Lock()
	defer m.mu.Unlock()
	switch {
	case refused:
		m.contention.refused = append(m.contention.refused, refusal{p, conflict.TransactionID, string(t.Data)})
	case late && stale.Floor < t.Unseen:
		m.errs = append(m.errs, fmt.Errorf("a view of partition %d at %d was called stale below %d (I8)", p, t.Unseen-1, stale.Floor))
	}
	return refused || late
}

// judgeLocks replays a partition's log. No transaction in it may conflict with an earlier
// one that it had not seen (I5). A refused transaction must conflict with the one that
// its error names, and must not be in the log (I4, I8).
func (m *Model) judgeLocks(p txn.Partition, log map[txn.ID]string) (err error) {
	taken := map[waltz.LockID]txn.ID{} // last transaction that took each lock for write or append
	in := map[string]bool{}
	for _, id := range slices.Sorted(maps.Keys(log)) {
		in[log[id]] = true
		a := m.contention.asked[log[id]]
		for _, l := range a.locks {
			if by, is := taken[l.LockID]; is && l.Mode != waltz.LockAppend && by > a.high {
				err = errors.Join(err, fmt.Errorf("partition %d: transaction %d was computed from %d, and %d took its lock %v (I5)", p, id, a.high, by, l.LockID))
			}
		}
		for _, l := range a.locks {
			if l.Mode != waltz.LockRead {
				taken[l.LockID] = id
			}
		}
	}
	for _, r := range m.contention.refused {
		if a := m.contention.asked[r.data]; r.p == p && (in[r.data] || !m.lost(a, r, log)) {
			err = errors.Join(err, fmt.Errorf("partition %d: %.40q, computed from %d, was refused for %d, and is in the log: %t (I8)", p, r.data, a.high, r.by, in[r.data]))
		}
	}
	return err
}

// lost reports whether a refused transaction really conflicts with the one that its error
// names.
func (m *Model) lost(a asked, r refusal, log map[txn.ID]string) bool {
	for _, mine := range a.locks {
		for _, other := range m.contention.asked[log[r.by]].locks {
			if mine.LockID == other.LockID && mine.Mode != waltz.LockAppend && other.Mode != waltz.LockRead {
				return r.by > a.high
			}
		}
	}
	return false
}
