package session

import (
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/quorum"
)

// Compare compares M with what storages have promised and installed. M must have been read
// after they answered. Otherwise a session that another server has just claimed looks
// unknown.
//
// Known is true if M is good enough to claim a session: a majority of the members has
// answered and named only sessions that M gave out. For a new partition, the target
// replaces the members. If known is false and M is older than the storages, old is an
// [ErrMetadataOld].
func (s PartitionState) Compare(told []Told) (known bool, old error) {
	voters := s.Target
	if len(s.Members) > 0 {
		voters = s.MemberNames()
	}
	have := 0
	for _, t := range told {
		switch {
		case !s.Gave(t.Installed):
			return false, s.old(t.Storage, "installed", t.Installed)
		case t.Stamp > s.Opened: // this session was open, and M does not know it
			return false, s.old(t.Storage, "records of", t.Stamp)
		case !s.Gave(t.Promised):
			old = s.old(t.Storage, "promised", t.Promised)
		case slices.Contains(voters, t.Storage):
			have++
		}
	}
	if quorum.Reached(have, len(voters)) {
		return true, nil // no unknown session has opened, and none can open any more
	}
	return false, old
}

func (s PartitionState) old(storage, did string, id txn.SessionID) error {
	return fmt.Errorf("%w: storage %s has %s session %d, which the metadata does not know; its last session is %d; "+
		"waltz cluster status names the command that brings the metadata up to date",
		ErrMetadataOld, storage, did, id, s.Session)
}

// Told returns what the replica would answer to [Ask].
func (p Promise) Told(storage string) Told {
	return Told{Storage: storage, Promised: p.Promised, Installed: p.Installed, Stamp: Map(p.Map).StampAt(p.Last)}
}

// Held is a replica with its answer to [Open].
type Held struct {
	Storage string
	Promise Promise
}

// Renew returns an up-to-date M if M was older than the storages. Before the call, every
// replica of the cluster must have promised the session id, which must be above all
// promised ones. So no other session can change the replicas any more, whatever metadata
// its server has.
//
// All replicas have answered, so the fullest log has everything that was committed. The
// replicas with exactly this log become the members. So the next session can't choose
// another log. Other replicas that had installed the same session get the missing records
// later, while appends go on.
func (s PartitionState) Renew(id txn.SessionID, held []Held) PartitionState {
	next := s.Clone()
	next.Session, next.Claims, next.Opened, next.Members = id, []txn.SessionID{id}, 0, nil
	best, ok := Fullest(held)
	if !ok {
		return next // no session was ever open
	}
	next.Opened = best.Promise.Reached()
	start := s.startOf(best.Promise)
	for _, h := range held {
		if Agreement(best.Promise.Map, best.Promise.Last, h.Promise.Map, h.Promise.Last) >= h.Promise.Start-1 {
			start = max(start, h.Promise.Start)
		}
	}
	next = next.startingAt(start, best.Promise.Map)
	var had []string
	for _, h := range held {
		if h.Promise.Installed != best.Promise.Installed || h.Promise.Installed == 0 && h.Storage != best.Storage {
			continue
		}
		had = append(had, h.Storage)
		if h.Promise.SameLog(best.Promise) {
			next.Members = append(next.Members, Member{Storage: h.Storage, Incarnation: h.Promise.Replica.Incarnation, Installed: h.Promise.Installed})
		}
	}
	if slices.ContainsFunc(had, func(name string) bool { return !slices.Contains(next.Target, name) }) {
		next.Target = had // replicas were moved after the copy of M was made
	}
	return next
}

// SameLog reports whether two replicas have the same records.
func (p Promise) SameLog(as Promise) bool {
	return p.Last == as.Last && Map(p.Map).StampAt(p.Last) == Map(as.Map).StampAt(as.Last)
}

// Fullest returns the replica with the fullest log. If several replicas have the same log,
// it returns the one that has installed the latest session. It returns false if no replica
// has ever been part of a session.
func Fullest(held []Held) (best Held, ok bool) {
	for _, h := range held {
		if h.Promise.Reached() == 0 {
			continue
		}
		if !ok || h.Promise.Fuller(best.Promise) || !best.Promise.Fuller(h.Promise) && h.Promise.Installed > best.Promise.Installed {
			best, ok = h, true
		}
	}
	return best, ok
}
