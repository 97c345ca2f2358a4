package partition

import (
	"log/slog"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/rpc/wire"
	"github.com/waltz-log/waltz/server/internal/feed"
)

// Options configure a partition. The server sets and checks all of them.
type Options struct {
	Partition txn.Partition
	Open      OpenFunc
	Ahead     AheadFunc  // called once, before the first Open; may be nil
	Follow    *Follow    // replaces Open; may be nil
	Tail      *feed.Tail // where committed frames are published
	Cold      Cold       // used only if the local start is above 0
	Logger    *slog.Logger
	Now       func() time.Time

	DataBytesMax int // of one transaction
	LocksMax     int // of one transaction

	// InboxBytesMax limits the groups that wait to be sequenced. Submit waits while the
	// inbox is full.
	InboxBytesMax int
	// InFlightBytesMax limits the frames that wait to be committed. Beyond it, groups
	// wait in the inbox.
	InFlightBytesMax int
	// FrameBytesMax limits one frame. A larger record gets a frame of its own.
	FrameBytesMax int

	// WindowTransactions is the number of transactions whose request IDs and locks are
	// remembered. It is a power of two.
	WindowTransactions int
	// LockMarksMax is how many locks are remembered.
	LockMarksMax int
	// TailBytesMax is how many bytes are read from the end of the log to fill the lock
	// table and the request window when a session opens. Older transactions are not
	// remembered.
	TailBytesMax int

	// Rebuilds is shared by all partitions of a server. Its capacity is how many of them
	// may read the end of their log at a time.
	Rebuilds chan struct{}
	// KeyRoom is shared, too. It limits the bytes of their indexes of recent keys.
	KeyRoom *semaphore.Weighted

	// If an attempt is sent again so late that the request window no longer has it, the
	// log is searched for it. SearchAttemptsMax and SearchBytesMax limit the number and
	// the data of the attempts that wait for that. More are refused.
	SearchAttemptsMax int
	SearchBytesMax    int
	// SearchNearBytes is how much of the log the first search reads. Attempts that it
	// does not find go to a second search, which may read the whole log.
	SearchNearBytes int

	// StallMax is how long a session may be stalled before the transactions in flight are
	// answered.
	StallMax time.Duration

	// ReopenFirst and ReopenMax are the first and the longest wait between two attempts
	// to open a session. ReopenDamaged is the wait if they fail because of damage.
	ReopenFirst, ReopenMax time.Duration
	ReopenDamaged          time.Duration
}

// Answerer takes the answers to the attempts of one client stream. Its methods are called
// from any goroutine and must not block.
type Answerer interface {
	// Committed says that c.Count attempts, from c.FirstSeq on, are committed.
	Committed(c wire.Committed)
	// Refused refuses an attempt. The reason says whether it may still be committed.
	Refused(seq uint64, why wire.Error)
	// Waits reports whether anybody still waits for answers.
	Waits() bool
}

// Group has attempts of one partition in the order in which they were sent.
type Group struct {
	From     Answerer
	Attempts []wire.Attempt
	Owner    *wire.AppendGroup // released when the attempts have been copied; may be nil

	searchedBefore txn.ID        // the log was searched, and does not have them below this ID
	searchedIn     txn.SessionID // the session in which that search began
	weight         int64         // room that it takes in the inbox
	encoded        int           // upper limit for the size of its records
}

// afterBytes is the memory that one [txn.After] takes.
const afterBytes = 24

// size computes weight and encoded.
func (g *Group) size(weightMax int64) {
	g.weight, g.encoded = 0, 0
	for i := range g.Attempts {
		a := &g.Attempts[i]
		n := record.Size(len(a.Locks)+min(len(a.Key), 1), len(a.Key), len(a.Data)) // the idempotency key is a lock, too
		g.encoded += n
		g.weight += int64(n + attemptOverhead + afterBytes*len(a.After))
	}
	g.weight = min(g.weight, weightMax)
}

func (g *Group) refuse(why wire.Error) {
	for i := range g.Attempts {
		g.From.Refused(g.Attempts[i].Seq, why)
	}
}

func (g *Group) release() {
	if g.Owner != nil {
		g.Owner.Release()
	}
}

// attemptOverhead is the room that an attempt takes in the inbox in addition to its
// bytes.
const attemptOverhead = 128
