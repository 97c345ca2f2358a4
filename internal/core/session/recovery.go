package session

import (
	"github.com/waltz-log/waltz/internal/base/txn"
)

// Recovery records that an operator gave up a majority of the members for good. One replica
// was kept, and its log is the partition's log now. Everything that only the others had is
// lost, even if it was acknowledged. From there on, I1 holds again.
type Recovery struct {
	At        txn.Timestamp `json:"at_us"`
	Session   txn.SessionID `json:"session"` // session claimed for the recovery; all lower ones are over
	Kept      string        `json:"kept"`    // storage of the replica that was kept
	Last      txn.ID        `json:"last"`    // last record of that replica
	LastStamp txn.SessionID `json:"last_stamp"`
	Installed txn.SessionID `json:"installed"` // session that the replica had installed
	Opened    txn.SessionID `json:"opened"`    // last session that had opened before the recovery
	Gone      []string      `json:"gone"`      // storages of the members that were given up
}

// recoveriesMax is how many recoveries M remembers.
const recoveriesMax = 16

// ClaimRecovery begins a forced recovery, with a new session number. It returns M with this
// number, and the message that lets the replica to keep promise it. The caller writes M by
// compare-and-set, sends the message, and then calls [PartitionState.Recover] with the answer.
//
// Without the promise, a delayed message of an older session could still change the replica
// after M has named it as the only member. Draw is a random number below [DrawMax].
func (s PartitionState) ClaimRecovery(p txn.Partition, keep Promise, draw txn.SessionID) (PartitionState, Open) {
	next := s.claim(max(s.Session, keep.Promised) + 1 + draw)
	return next, Open{Partition: p, Session: next.Session, After: keep.Promised}
}

// Recover returns M after a forced recovery. The kept replica is the only member and the
// only target. It must have promised the session that M has claimed last. So a server that
// has a session open, or is opening one, must begin again. The local start is lowered if the
// log does not reach it; see [PartitionState.ReachesStart].
func (s PartitionState) Recover(kept Held, at txn.Timestamp) PartitionState {
	is, next := kept.Promise, s.Clone()
	r := Recovery{
		At: at, Session: s.Session, Kept: kept.Storage, Last: is.Last, LastStamp: Map(is.Map).StampAt(is.Last),
		Installed: is.Installed, Opened: s.Opened,
	}
	next.Claims, next.Opened = []txn.SessionID{s.Session}, max(s.Opened, r.LastStamp) // earlier claims no longer matter
	next.Members = []Member{{Storage: kept.Storage, Incarnation: is.Replica.Incarnation, Installed: is.Installed}}
	next.Target = []string{kept.Storage}
	next = next.startingAt(s.startOf(is), is.Map)
	for _, m := range s.Members {
		if m.Storage != kept.Storage {
			r.Gone = append(r.Gone, m.Storage)
		}
	}
	next.Recoveries = append(next.Recoveries, r)
	next.Recoveries = next.Recoveries[max(0, len(next.Recoveries)-recoveriesMax):]
	return next
}

// Fuller reports whether a forced recovery should keep this replica rather than another. It
// compares the sessions that the logs have reached (see [Promise.Reached]) and then their
// last IDs.
//
// This differs from step 3 of the protocol, which compares the installed sessions. There, a
// newcomer has no vote. Here, only the records matter. A newcomer gets its records from the
// session's own log. So if it has a record of a session, it also has everything that the
// session began with, as if it had installed the session.
//
// If one log is a prefix of the other, the longer one is fuller, with one exception. The
// shorter replica may have installed a session that is later than all records of the longer
// log. Then that session has cut the additional records: they were never committed, and may
// have been refused.
func (p Promise) Fuller(than Promise) bool {
	if p.Reached() != than.Reached() {
		return p.Reached() > than.Reached()
	}
	return p.Last > than.Last
}

// Reached returns the highest session for which the log certainly has everything that the
// session began with.
func (p Promise) Reached() txn.SessionID {
	return max(p.Installed, Map(p.Map).StampAt(p.Last))
}

// Trusted returns the ID up to which a replica's log certainly has the committed records,
// even if the log does not reach the session that opened last. It is the last record that
// the replica knows to be committed. But a forced recovery that the replica missed may have
// given up some of these records. If the log that was kept then did not reach the last
// session either, or had itself missed the recovery before, it may have given up any of them,
// and Trusted returns [txn.None].
func (s PartitionState) Trusted(p Promise) txn.ID {
	known, all := p.Committed, s.Recoveries
	if len(all) == recoveriesMax && all[0].Session > p.Reached() {
		return txn.None // M may have forgotten earlier recoveries
	}
	before := txn.SessionID(0)
	for _, r := range all {
		switch {
		case r.Session <= p.Reached():
		case max(r.Installed, r.LastStamp) < max(r.Opened, before):
			known = txn.None
		default:
			known = min(known, r.Last)
		}
		before = r.Session
	}
	return known
}
