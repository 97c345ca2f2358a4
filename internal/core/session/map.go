package session

import (
	"fmt"
	"slices"
	"sort"

	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
)

// Map says which session wrote which part of a log. It has one entry for each stamp, in the
// order of the log. Stamps and first IDs both grow from entry to entry, and the first entry
// begins at ID 0.
//
// If two logs have the same stamp at an ID, they are equal up to that ID. The reason is
// that each session has only one writer, which writes each ID once.
type Map []StampStart

// LostBelow returns the map of a log of which only the stamp of the last record is known. The
// records before it get the stamp 0, which no session has.
func LostBelow(last txn.ID, stamp txn.SessionID) Map {
	if last == 0 {
		return Map{{Stamp: stamp}}
	}
	return Map{{}, {Stamp: stamp, First: last}}
}

// StampAt returns the stamp of a record that is in the log. It returns 0 for [txn.None], and for
// a trimmed record whose stamp is lost (see [LostBelow]).
func (m Map) StampAt(id txn.ID) txn.SessionID {
	if i := m.run(id); i >= 0 {
		return m[i].Stamp
	}
	return 0
}

// run returns the index of the entry that covers id, or -1 if none does.
func (m Map) run(id txn.ID) int {
	return sort.Search(len(m), func(i int) bool { return m[i].First > id }) - 1
}

// first returns the first ID of the entry that covers id.
func (m Map) first(id txn.ID) txn.ID {
	if i := m.run(id); i >= 0 {
		return m[i].First
	}
	return 0
}

// Extend returns the map of the log after records with a stamp were added from first on.
// Like the built-in append, it may write to m's array.
func (m Map) Extend(stamp txn.SessionID, first txn.ID) Map {
	if n := len(m); n > 0 && m[n-1].Stamp == stamp {
		return m
	}
	return append(m, StampStart{Stamp: stamp, First: first})
}

// ExtendFrame calls Extend for all records of a frame. The frame must be checked.
func (m Map) ExtendFrame(f record.Frame) Map {
	for r := range f.Trusted() {
		m = m.Extend(r.Stamp, r.ID)
	}
	return m
}

// Cut returns the map of the log after everything above last was dropped. It shares m's
// array.
func (m Map) Cut(last txn.ID) Map { return m[:m.run(last)+1] }

// Clone returns a copy that shares nothing with m.
func (m Map) Clone() Map { return slices.Clone(m) }

// Check returns an error if no log that ends at last can have this map.
func (m Map) Check(last txn.ID) error {
	if (len(m) == 0) != (last == txn.None) {
		return fmt.Errorf("session map has %d entries for a log that ends at %d", len(m), last)
	}
	for i, e := range m {
		switch {
		case i == 0 && e.First != 0:
			return fmt.Errorf("session map begins at %d, not at 0", e.First)
		case i > 0 && (e.First <= m[i-1].First || e.Stamp <= m[i-1].Stamp):
			return fmt.Errorf("session map does not grow at entry %d: %v", i, m)
		case e.First > last:
			return fmt.Errorf("session map reaches %d, the log ends at %d", e.First, last)
		}
	}
	return nil
}

// Agreement returns the highest ID up to which two logs have the same records, or
// [txn.None] if they share none. Each log is given by its map and its last ID.
func Agreement(a Map, aLast txn.ID, b Map, bLast txn.ID) txn.ID {
	id := min(aLast, bLast)
	for id >= 0 && a.StampAt(id) != b.StampAt(id) {
		// The stamps differ, so they differ down to where the later of both entries begins.
		id = max(a.first(id), b.first(id)) - 1
	}
	return id
}
