package memory

import (
	"slices"
	"sort"

	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// This file has the questions that a view answers without waiting.

// Reaches reports whether the view follows a partition, and has come to a transaction.
func (v *View[S]) Reaches(p waltz.Partition, id waltz.ID) bool {
	part, err := v.partition(p)
	return err == nil && parallel.Closed(part.begun) && !parallel.Closed(v.ended) && part.at() >= id
}

// HasEpoch reports whether the values of a partition that the view follows leave out all that the tables have
// discarded up to an epoch.
func (v *View[S]) HasEpoch(p waltz.Partition, epoch int64) bool {
	return v.byNumber[p].knowsLetters(txcontext.State{Mark: waltz.None, Epoch: epoch})
}

// Knows reports whether a snapshot of a partition that the view follows would not have to ask the tables for an
// idempotency key. If it would, the view fills its filter of keys.
func (v *View[S]) Knows(p waltz.Partition, key string) bool {
	part := v.byNumber[p]
	if _, _, known := part.remembers(key); known || key == "" {
		return true
	}
	part.requested.Store(true)
	parallel.Wake(part.lookedUp)
	return false
}

// Unchanged reports whether it is certain that no transaction in a range has an idempotency key, or conflicts with
// some locks. Then a decision on any state in that range also holds at its end. It needs Options.KeepLocks.
func (v *View[S]) Unchanged(p waltz.Partition, after waltz.ID, upTo waltz.End, locks []waltz.Lock, key string) bool {
	if after == upTo.ID {
		return true
	}
	if !v.Reaches(p, upTo.ID) || v.byNumber[p].seen.Add(upTo.ID, upTo.Stamp) != nil {
		return false
	}

	checked := make([]uint64, 0, 8)
	for _, lock := range locks {
		if lock.Mode.Checks() {
			checked = append(checked, lock.Hash())
		}
	}

	part := v.byNumber[p]
	part.mu.RLock()
	defer part.mu.RUnlock()
	all := part.recent.past
	for i := sort.Search(len(all), func(i int) bool { return all[i].id > after }); i < len(all) && all[i].id <= upTo.ID; i++ {
		if key != "" && all[i].key == key || slices.ContainsFunc(all[i].locks, func(hash uint64) bool { return slices.Contains(checked, hash) }) {
			return false
		}
	}
	return after >= part.recent.floor
}
