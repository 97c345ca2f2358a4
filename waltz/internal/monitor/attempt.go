package monitor

import (
	"cmp"

	"github.com/waltz-log/waltz/internal/base/txn"
)

// State says where an attempt is.
type State uint8

// The states. The package comment has a diagram.
const (
	Fresh    State = iota // not added yet
	Held                  // waits because the limits are reached
	Waiting               // waits to be sent
	Parked                // refused for now, waits for Release
	Resting               // waits for an attempt that it rests on
	Sent                  // sent, not answered
	Answered              // has an answer, which is in Outcome
	Dropped               // given up and removed without an answer
)

// Reason says why a server refused. The numbers are those of the protocol.
type Reason int32

// The reasons that this version knows. proto/clientpb explains them.
const (
	Accepted Reason = iota // not refused
	LockConflict
	Stale
	TooLarge
	TooManyLocks
	Invalid
	NoPartition
	NotOwner
	Unavailable
	StorageFull
	OtherCluster
	ShuttingDown
	MarkTooOld // SentMark is too old; the answer has an ID that is recent enough
	Corrupt    // the log is damaged where the transaction may have been committed
	OutOfRange // the log has lost SentMark; the answer has its end
	Diverged
	NotOpen
	TooEarly // the server lacks an attempt that this one rests on
	Trimmed  // the log has discarded the part in which the transaction may have been committed
	Sealed
)

func (r Reason) known() bool { return r >= Accepted && r <= Sealed }

// ForNow reports whether the attempt is sent again, because the reason passes with time.
// A reason that this version does not know counts as Unavailable.
func (r Reason) ForNow() bool {
	switch r {
	case NotOwner, NotOpen, Unavailable, StorageFull, ShuttingDown:
		return true
	}
	return !r.known()
}

// harmless reports whether a refusal for now proves that the server wrote nothing. If
// it is Unavailable, the server may have written the transaction and then lost its
// majority.
func (r Reason) harmless() bool { return r != Unavailable && r.known() }

// settles reports whether an answer holds for earlier sends, too. A server gives these
// only if the log does not have the request ID, or can't have it.
func (r Reason) settles() bool {
	switch r {
	case Accepted, LockConflict, Stale, TooLarge, TooManyLocks, Sealed, Invalid, Diverged:
		return true
	}
	return false
}

// Outcome is a server's answer to an attempt.
type Outcome struct {
	Reason  Reason // Accepted if the transaction was committed
	ID      txn.ID // the transaction's ID if committed, otherwise the one that the reason refers to
	Limit   int64  // the limit, if one was exceeded
	Message string // what to do, from the server
}

// Attempt is one append with one request ID. The caller sets the first five fields,
// and does not change them until the attempt has left the monitor. It also sets Unsure
// if another client may have sent the request. It only reads the others.
type Attempt struct {
	Partition txn.Partition
	Body      []byte // the encoded transaction with its request ID
	SentMark  txn.ID // the transaction's own ID will be above this one; the monitor may change it
	Shell     any    // for the caller, to find its own data
	Chain     *Chain // nil if it rests on none, and none may rest on it

	State   State
	Unsure  bool    // an answer was lost, so the transaction may be committed (I8)
	Outcome Outcome // valid when Answered
	Trouble Outcome // last refusal for now, or the Undecided answer; Accepted if none

	Contended bool          // the hint of the answer that it is committed
	Stamp     txn.SessionID // from the same answer

	abandoned  bool   // nobody waits for the answer
	admitted   bool   // counts for the limits
	doubted    bool   // it is sent, and its SentMark may be too old
	order      uint64 // rises with each attempt that the monitor gets
	list       *list
	prev, next *Attempt
}

// Undecided reports whether an answer leaves open if the transaction was committed. An
// earlier answer was lost, and this one says nothing about it: the log is damaged, for example.
func (a *Attempt) Undecided() bool { return a.Unsure && !a.Outcome.Reason.settles() }

// Reset prepares a used attempt for the next append. It keeps Shell and the memory of
// Body.
func (a *Attempt) Reset() { *a = Attempt{Body: a.Body[:0], Shell: a.Shell} }

// size returns what an attempt counts for the limit on bytes.
func (a *Attempt) size() int { return len(a.Body) + framing }

// framing is an upper bound for the bytes around a body in a message. It equals
// codec.Framing.
const framing = 19

// list is a queue of attempts, in the order in which they were added to the monitor. Any attempt
// can be removed from it, so it never holds attempts that nobody waits for.
type list struct {
	head, tail *Attempt
	n          int
	// near is where insert begins to search. Attempts come back in runs, so the last place is close.
	near *Attempt
}

// insert adds an attempt at its place in the order.
func (l *list) insert(a *Attempt) {
	prev := l.before(a)
	a.list = l
	a.prev = prev
	if prev != nil {
		a.next = prev.next
		prev.next = a
	} else {
		a.next = l.head
		l.head = a
	}
	if a.next != nil {
		a.next.prev = a
	} else {
		l.tail = a
	}
	l.near = a
	l.n++
}

// before returns the last attempt of the list that is older than a, or nil.
func (l *list) before(a *Attempt) *Attempt {
	if l.tail == nil || l.tail.order < a.order {
		return l.tail
	}
	if a.order < l.head.order {
		return nil
	}
	prev := l.near
	for prev.order > a.order {
		prev = prev.prev
	}
	for prev.next.order < a.order {
		prev = prev.next
	}
	return prev
}

// after returns the attempt that follows a, or the first one if a is nil.
func (l *list) after(a *Attempt) *Attempt {
	if a == nil {
		return l.head
	}
	return a.next
}

func (l *list) remove(a *Attempt) {
	if l.near == a {
		l.near = cmp.Or(a.next, a.prev)
	}
	if a.prev != nil {
		a.prev.next = a.next
	} else {
		l.head = a.next
	}
	if a.next != nil {
		a.next.prev = a.prev
	} else {
		l.tail = a.prev
	}
	a.list, a.prev, a.next = nil, nil, nil
	l.n--
}

// drain removes all attempts and appends them to a slice.
func (l *list) drain(to []*Attempt) []*Attempt {
	for a := l.head; a != nil; a = l.head {
		l.remove(a)
		to = append(to, a)
	}
	return to
}
