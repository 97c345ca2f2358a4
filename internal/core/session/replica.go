package session

import (
	"fmt"

	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
)

// ReplicaState is the state of one replica, with the rules by which the replica accepts or
// refuses messages.
//
// The caller handles each message in three steps:
//
//  1. It calls the Check method of the message. Check refuses the message, or says whether
//     something must be written. A repeated message needs no write.
//  2. It writes the change to the journal.
//  3. It calls the Apply method, which changes the state.
//
// The caller answers only when this entry of the journal and all earlier ones of the
// partition are synced. Otherwise a promise could be forgotten, or a transaction lost
// (I1, I3). It need not wait for the sync before it checks the next message. So appends
// are pipelined. If a write fails, the process must end. After a restart, the journal is
// replayed through the same Apply methods.
//
// Installed is never above Promised, and Committed is never above Last. Map describes the
// records 0 to Last, also those below Start, which are all committed. Promised, Installed,
// Committed and Start never decrease. A ReplicaState is not safe for concurrent use.
type ReplicaState struct {
	Partition txn.Partition
	Self      Identity      // Incarnation is on disk, Start is drawn when the process starts
	Promised  txn.SessionID // highest session promised
	Installed txn.SessionID // highest session installed
	Last      txn.ID        // last record of the log
	LastStamp txn.SessionID
	Committed txn.ID // everything up to here is committed, perhaps more
	Map       Map
	Start     txn.ID // the records below it were trimmed
}

// NewReplicaState returns the state of a new, empty replica.
func NewReplicaState(p txn.Partition, self Identity) *ReplicaState {
	return &ReplicaState{Partition: p, Self: self, Last: txn.None, Committed: txn.None}
}

// Promise returns the current state as an answer to [Open]. The map is a copy.
func (s *ReplicaState) Promise() Promise {
	return Promise{
		Replica: s.Self, Promised: s.Promised, Installed: s.Installed,
		Last: s.Last, Committed: s.Committed, Map: s.Map.Clone(), Start: s.Start,
	}
}

// CheckOpen checks whether the replica may promise a session, and whether the promise must
// be written. It refuses every session below the promised one (I3). If the same session
// asks again, it gets the answer again. A promise that the leader does not know of is never
// replaced, because it may be the only trace of newer metadata.
func (s *ReplicaState) CheckOpen(m Open) (write bool, err error) {
	switch {
	case m.Partition != s.Partition || m.Session <= 0:
		return false, s.refuse("open", m.Session, Malformed, "for partition %d", m.Partition)
	case m.Session < s.Promised:
		return false, s.refuse("open", m.Session, Fenced, "")
	case m.Session > s.Promised && m.After > 0 && m.After != s.Promised:
		return false, s.refuse("open", m.Session, Overtaken, "it was %d", m.After)
	}
	return m.Session > s.Promised, nil
}

// ApplyPromise records a promise.
func (s *ReplicaState) ApplyPromise(session txn.SessionID) { s.Promised = max(s.Promised, session) }

// CheckTruncate checks whether the replica may drop the records above m.Last, and whether
// there are any. Committed records are never dropped. After the session is installed,
// nothing is dropped (rule 6), because a delayed message must not cut a log that counts.
func (s *ReplicaState) CheckTruncate(m Truncate) (write bool, err error) {
	if err := s.bound("truncate", m.Partition, m.Session, m.Replica); err != nil {
		return false, err
	}
	switch {
	case s.Installed == m.Session:
		return false, s.refuse("truncate", m.Session, AlreadyInstalled, "")
	case m.Last < s.Committed:
		return false, s.refuse("truncate", m.Session, BelowCommitted, "it would keep only those up to %d, but those up to %d are committed", m.Last, s.Committed)
	}
	return m.Last < s.Last, nil
}

// ApplyTruncate drops all records above last.
func (s *ReplicaState) ApplyTruncate(last txn.ID) {
	if last >= s.Last {
		return
	}
	s.Map = s.Map.Cut(last)
	s.Last, s.LastStamp = last, s.Map.StampAt(last)
}

// CheckCopy checks whether missing records may be added before the session is installed,
// and whether they must be written. The span must come from m.Records.Check.
func (s *ReplicaState) CheckCopy(m *Copy, span record.Span) (write bool, err error) {
	if err := s.bound("copy", m.Partition, m.Session, m.Replica); err != nil {
		return false, err
	}
	if s.Installed == m.Session {
		return false, s.refuse("copy", m.Session, AlreadyInstalled, "")
	}
	if span.LastStamp > m.Session {
		return false, s.refuse("copy", m.Session, Malformed, "record %d has stamp %d", span.Last, span.LastStamp)
	}
	return s.continues("copy", m.Session, m.PrevID, m.PrevStamp, m.Records, span)
}

// CheckInstall checks whether the replica may install the session, and whether that must be
// written. The log must end where the leader says.
func (s *ReplicaState) CheckInstall(m Install) (write bool, err error) {
	if err := s.bound("install", m.Partition, m.Session, m.Replica); err != nil {
		return false, err
	}
	switch {
	case s.Installed == m.Session && s.Last >= m.Last:
		return false, nil // repeated; appends may have come in the meantime
	case s.Last != m.Last:
		return false, s.refuse("install", m.Session, Mismatch, "it should end at %d", m.Last)
	}
	return true, nil
}

// ApplyInstall records that the session is installed.
func (s *ReplicaState) ApplyInstall(session txn.SessionID) { s.Installed = max(s.Installed, session) }

// CheckConfirm returns nil if the replica has installed the session and has not promised a
// higher one since. A replica that has not installed the session can't confirm it.
func (s *ReplicaState) CheckConfirm(m Confirm) error {
	if err := s.bound("confirm", m.Partition, m.Session, m.Replica); err != nil {
		return err
	}
	if s.Installed != m.Session {
		return s.refuse("confirm", m.Session, NotInstalled, "")
	}
	return nil
}

// CheckAppend checks whether new records may be added in an installed session, and whether
// they must be written. The span must come from m.Records.Check. If the log has all records
// already, the message is a repeat and needs no write. If the log has only some of them,
// the message is refused, and the server brings the replica up to date again. This happens
// if earlier appends were still on their way when the replica was opened.
func (s *ReplicaState) CheckAppend(m *Append, span record.Span) (write bool, err error) {
	if err := s.bound("append", m.Partition, m.Session, m.Replica); err != nil {
		return false, err
	}
	if s.Installed != m.Session {
		return false, s.refuse("append", m.Session, NotInstalled, "")
	}
	if stamp := firstStamp(m.Records); stamp != m.Session || span.LastStamp != m.Session {
		return false, s.refuse("append", m.Session, Malformed, "stamps %d to %d", stamp, span.LastStamp)
	}
	return s.continues("append", m.Session, m.PrevID, m.PrevStamp, m.Records, span)
}

// ApplyRecords adds the records of a checked frame to the end of the log.
func (s *ReplicaState) ApplyRecords(f record.Frame, span record.Span) {
	if span.LastStamp != s.LastStamp {
		s.Map = s.Map.ExtendFrame(f)
	}
	s.Last, s.LastStamp = span.Last, span.LastStamp
}

// ApplyCommitted raises Committed to the value of an append or a journal entry, but not
// above Last.
func (s *ReplicaState) ApplyCommitted(committed txn.ID) {
	s.Committed = max(s.Committed, min(committed, s.Last))
}

// bound makes the checks that all messages after Open have in common. The message must be
// for the promised session, and for this incarnation and start of the replica (rule 3).
func (s *ReplicaState) bound(message string, p txn.Partition, session txn.SessionID, to Identity) error {
	switch {
	case p != s.Partition:
		return s.refuse(message, session, Malformed, "for partition %d", p)
	case session < s.Promised:
		return s.refuse(message, session, Fenced, "")
	case session > s.Promised:
		return s.refuse(message, session, NotPromised, "")
	case to != s.Self:
		return s.refuse(message, session, Replaced, "meant for incarnation %x start %x", to.Incarnation, to.Start)
	}
	return nil
}

// continues checks that a frame continues the log. It returns false without an error if the
// log has the whole frame already.
func (s *ReplicaState) continues(message string, session txn.SessionID, prev txn.ID, prevStamp txn.SessionID, f record.Frame, span record.Span) (write bool, err error) {
	if span.Partition != s.Partition || span.First != prev+1 {
		return false, s.refuse(message, session, Malformed, "it has the records %d to %d of partition %d, and says that they follow %d", span.First, span.Last, span.Partition, prev)
	}
	if prev == s.Last && prevStamp == s.LastStamp {
		if first := firstStamp(f); first < max(1, s.LastStamp) {
			return false, s.refuse(message, session, Malformed, "stamp %d follows stamp %d", first, s.LastStamp)
		}
		return true, nil
	}
	if s.holds(prev, prevStamp, f, span) {
		return false, nil
	}
	return false, s.refuse(message, session, Mismatch, "it follows %s, but the log ends with %s", recordName(prev, prevStamp), recordName(s.Last, s.LastStamp))
}

// recordName names a record in a message.
func recordName(id txn.ID, stamp txn.SessionID) string {
	if id == txn.None {
		return "no record"
	}
	return fmt.Sprintf("record %d of session %d", id, stamp)
}

// holds reports whether the log has all records of a frame. Comparing stamps is enough:
// two logs with the same stamp at an ID are equal up to that ID.
func (s *ReplicaState) holds(prev txn.ID, prevStamp txn.SessionID, f record.Frame, span record.Span) bool {
	return span.Last <= s.Last && s.Map.StampAt(prev) == prevStamp &&
		s.Map.StampAt(span.First) == firstStamp(f) && s.Map.StampAt(span.Last) == span.LastStamp
}

// firstStamp returns the stamp of the first record of a checked frame.
func firstStamp(f record.Frame) txn.SessionID {
	for r := range f.Trusted() {
		return r.Stamp
	}
	return 0
}

func (s *ReplicaState) refuse(message string, session txn.SessionID, why Reason, format string, args ...any) error {
	return &RefusedError{
		Message: message, Reason: why, Partition: s.Partition, Session: session,
		Promised: s.Promised, Installed: s.Installed, Last: s.Last, LastStamp: s.LastStamp,
		Detail: fmt.Sprintf(format, args...),
	}
}
