package session

import (
	"slices"

	"github.com/waltz-log/waltz/internal/base/txn"
)

// PartitionState is the entry of one partition in the cluster's metadata. Comments call it
// M. It is changed only by compare-and-set on its version (rule 1). A new partition has
// only a Target.
type PartitionState struct {
	Generation int64         `json:"generation"` // number of the assignment
	Session    txn.SessionID `json:"session"`    // last session that was claimed
	Opened     txn.SessionID `json:"opened"`     // last session that opened
	Members    []Member      `json:"members"`    // replicas of the session that opened last
	Target     []string      `json:"target"`     // storages that should be members

	// Claims has the session that opened last and then all sessions that were claimed
	// since. It is empty in metadata from versions that did not have it.
	Claims []txn.SessionID `json:"claims,omitempty"`

	Recoveries []Recovery `json:"recoveries,omitempty"` // the latest forced recoveries, oldest first

	// Start is the local start. The records below it are committed, and replicas need not have them.
	Start      txn.ID        `json:"start,omitempty"`
	StartStamp txn.SessionID `json:"start_stamp,omitempty"` // of the record before Start
}

// Member is one replica of the session that opened last.
type Member struct {
	Storage     string        `json:"storage"`     // name of the storage
	Incarnation Incarnation   `json:"incarnation"` // 0 if the replica has not answered yet
	Installed   txn.SessionID `json:"installed"`   // highest session that it is known to have installed
}

// Member returns the member on a storage. It returns false if there is none.
func (s PartitionState) Member(storage string) (Member, bool) {
	i := slices.IndexFunc(s.Members, func(m Member) bool { return m.Storage == storage })
	if i < 0 {
		return Member{}, false
	}
	return s.Members[i], true
}

// MemberNames returns the storages of the members.
func (s PartitionState) MemberNames() (all []string) {
	for _, m := range s.Members {
		all = append(all, m.Storage)
	}
	return all
}

// SameStorages reports whether two lists name the same storages, in any order.
func SameStorages(a, b []string) bool {
	return len(a) == len(b) && !slices.ContainsFunc(a, func(s string) bool { return !slices.Contains(b, s) })
}

// claimsMax is the greatest length of Claims. Claims rarely has more than a few entries,
// because no number is claimed while a majority of the members does not answer.
const claimsMax = 64

// claim returns M after the session id was claimed.
func (s PartitionState) claim(id txn.SessionID) PartitionState {
	next := s.Clone()
	if len(next.Claims) == 0 {
		next.Claims = []txn.SessionID{s.Session}
	}
	next.Session, next.Claims = id, append(next.Claims, id)
	next.Claims = next.Claims[max(0, len(next.Claims)-claimsMax):]
	return next
}

// Gave reports whether a session number was claimed in this M. For numbers up to the last
// session that opened, it always returns true, because such old claims do no harm.
func (s PartitionState) Gave(id txn.SessionID) bool {
	if len(s.Claims) == 0 {
		return id <= s.Session
	}
	return id <= s.Claims[0] || slices.Contains(s.Claims, id)
}

// Replicas returns the storages of the members and of the target, each one once. The
// members come first.
func (s PartitionState) Replicas() []string {
	all := s.MemberNames()
	for _, t := range s.Target {
		if !slices.Contains(all, t) {
			all = append(all, t)
		}
	}
	return all
}

// same reports whether two states are equal. It ignores Claims and Recoveries.
func (s PartitionState) same(as PartitionState) bool {
	return s.Generation == as.Generation && s.Session == as.Session && s.Opened == as.Opened &&
		s.Start == as.Start && slices.Equal(s.Members, as.Members) && slices.Equal(s.Target, as.Target)
}

// Clone returns a copy that shares nothing with s.
func (s PartitionState) Clone() PartitionState {
	s.Members, s.Target, s.Recoveries = slices.Clone(s.Members), slices.Clone(s.Target), slices.Clone(s.Recoveries)
	s.Claims = slices.Clone(s.Claims)
	return s
}
