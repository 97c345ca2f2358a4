package session

import (
	"slices"

	"github.com/waltz-log/waltz/internal/base/txn"
)

// Sources returns the storages from which the records of a SendCopy can be read. The first
// one is o.From. The others are for the case that o.From can't return the records, for
// example because they are damaged there.
func (l *Leader) Sources(o SendCopy) []string {
	names := []string{o.From}
	for _, r := range l.replicas {
		if r.storage != o.Storage && !slices.Contains(names, r.storage) && l.holds(r, o.Last) {
			names = append(names, r.storage)
		}
	}
	return names
}

// holds reports whether a replica has the session's records up to an ID.
func (l *Leader) holds(r *replica, last txn.ID) bool {
	switch {
	case r.step >= taking:
		return r.last >= last
	case l.phase < open && r.step >= promised:
		return Agreement(l.logMap, l.high, r.promise.Map, r.promise.Last) >= last
	}
	return false
}

// Counts reports whether a replica counts towards a majority, because M records that it has
// installed the session. It returns false if the replica was opened again since self
// answered.
func (l *Leader) Counts(storage string, self Identity) bool {
	r := l.replica(storage)
	return r != nil && r.step == counted && r.promise.Replica == self
}

// Agrees reports whether records that were read from a storage belong to the session's log.
// The arguments are the ID and stamp of the last record that was read. The ID must not be
// above the last appended one.
//
// This check is needed because a read does not name the start of the replica (rule 3). An
// older state of the disk may have been restored since, with records that were never
// committed.
func (l *Leader) Agrees(last txn.ID, stamp txn.SessionID) bool {
	return l.logMap.StampAt(last) == stamp
}
