package session

import (
	"errors"
	"fmt"

	"github.com/waltz-log/waltz/internal/base/txn"
)

// Reason says why a replica refused a message.
type Reason uint8

// The reasons.
const (
	// Fenced: the replica has promised a higher session, RefusedError.Promised. The
	// sender's session is over.
	Fenced Reason = 1 + iota
	// NotPromised: the replica has not promised the session yet. Send Open first.
	NotPromised
	// Replaced: the message is for another incarnation or another start of the replica.
	// Send Open again.
	Replaced
	// AlreadyInstalled: the session is installed, so Truncate and Copy come too late.
	AlreadyInstalled
	// NotInstalled: the session is not installed yet, so Append or Confirm comes too early.
	NotInstalled
	// Mismatch: the replica's log does not end where the message says.
	Mismatch
	// BelowCommitted: Truncate would drop committed records.
	BelowCommitted
	// Malformed: the message contradicts itself, or is for another partition.
	Malformed
	// Overtaken: the replica has promised another session, RefusedError.Promised, since it
	// was asked. Ask it again.
	Overtaken
)

func (r Reason) String() string {
	switch r {
	case Fenced:
		return "a higher session was promised"
	case NotPromised:
		return "the session was not promised"
	case Replaced:
		return "the replica was restarted or replaced"
	case AlreadyInstalled:
		return "the session is installed already"
	case NotInstalled:
		return "the session is not installed"
	case Mismatch:
		return "it does not continue the log"
	case BelowCommitted:
		return "it would drop committed records"
	case Malformed:
		return "the message is malformed"
	case Overtaken:
		return "another session was promised since it was asked"
	}
	return fmt.Sprintf("reason(%d)", uint8(r))
}

// RefusedError is returned if a replica refuses a message. It has the state of the replica.
// Nothing was changed.
type RefusedError struct {
	Message   string // the refused message: open, truncate, copy, install, confirm, append or trim
	Reason    Reason
	Partition txn.Partition
	Session   txn.SessionID // session of the message
	Promised  txn.SessionID // state of the replica, as are the next three
	Installed txn.SessionID
	Last      txn.ID
	LastStamp txn.SessionID
	Detail    string // more about the reason; may be empty
}

func (e *RefusedError) Error() string {
	last := "no records"
	if e.Last > txn.None {
		last = fmt.Sprintf("last record %d", e.Last)
	}
	s := fmt.Sprintf("%s of partition %d in session %d refused: %s (promised %d, installed %d, %s)",
		e.Message, e.Partition, e.Session, e.Reason, e.Promised, e.Installed, last)
	if e.Detail != "" {
		s += ": " + e.Detail
	}
	return s
}

// Refused returns the reason if err is or wraps a [RefusedError].
func Refused(err error) (Reason, bool) {
	var r *RefusedError
	if !errors.As(err, &r) {
		return 0, false
	}
	return r.Reason, true
}
