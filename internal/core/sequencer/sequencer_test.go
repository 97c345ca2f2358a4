package sequencer

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/base/txn"
)

// told is an owner that writes down what it is told.
type told []string

func (t *told) Publish(f *Frame) { *t = append(*t, fmt.Sprintf("publish %d-%d", f.First, f.Last)) }

func (t *told) Answer(a Answer) {
	names := map[Outcome]string{Committed: "committed", Contended: "contended", Again: "again", Conflict: "conflict", Stale: "stale", Unknown: "unknown"}
	*t = append(*t, fmt.Sprintf("%v %d+%d %s %d", a.To, a.Seq, a.Count, names[a.Outcome], a.ID))
}

// take returns what was told since the last call.
func (t *told) take() []string {
	all := *t
	*t = nil
	return all
}

func open(t *testing.T, change func(*Options)) (*Sequencer, *told) {
	o := Options{DataBytesMax: 10, LocksMax: 2, FrameBytesMax: 1 << 10, InFlightBytesMax: 1 << 10, WindowTransactions: 8, LockMarksMax: 16}
	if change != nil {
		change(&o)
	}
	owner := new(told)
	s := New(o, owner)
	s.Open(5, txn.None, 0, 0)
	require.Empty(t, *owner)
	return s, owner
}

func attempt(n byte, hwm txn.ID, locks ...txn.Lock) *txn.Attempt {
	return &txn.Attempt{Request: txn.RequestID{n}, ClientHWM: hwm, SentHWM: hwm, Locks: locks, Data: []byte{n}}
}

func write(hash txn.LockHash) txn.Lock { return txn.Lock{Hash: hash, Mode: txn.LockWrite} }

// One frame has what was taken together. It is published before its clients are answered,
// and a client gets one answer for attempts that follow each other.
func TestOneFrame(t *testing.T) {
	s, owner := open(t, nil)
	for n := range byte(3) {
		require.Equal(t, Accepted, s.Take("a", uint64(n), attempt(n+1, txn.None), 0))
	}
	require.Equal(t, Accepted, s.Take("b", 7, attempt(9, txn.None), 0))
	require.Nil(t, s.Unsent())
	s.Flush()
	f := s.Unsent()
	require.Equal(t, []txn.ID{0, 3}, []txn.ID{f.First, f.Last})
	require.Nil(t, s.Unsent())
	s.Commit(2)
	require.Empty(t, owner.take(), "a frame is committed as a whole")
	s.Commit(3)
	require.Equal(t, []string{"publish 0-3", "a 0+3 committed 0", "b 7+1 committed 3"}, owner.take())
}

// What rests on a transaction in flight waits for it. If that transaction is lost, the
// answers are unknown, and the same attempts commit in the next session.
func TestAnswersWaitForWhatTheyRestOn(t *testing.T) {
	s, owner := open(t, nil)
	s.Take("a", 1, attempt(1, txn.None, write(6)), 0)
	s.Take("a", 2, attempt(2, txn.None, write(6)), 0)
	s.Take("a", 3, attempt(1, txn.None, write(6)), 0)
	s.Flush()
	require.Empty(t, owner.take())
	s.Forget(0) // another server's log is empty
	s.Open(8, txn.None, 0, 0)
	require.Equal(t, []string{"a 1+1 unknown 0", "a 2+1 unknown 0", "a 3+1 unknown 0"}, owner.take())
	s.Take("a", 4, attempt(2, txn.None, write(6)), 0)
	s.Take("a", 5, attempt(1, txn.None, write(6)), 0)
	s.Flush()
	s.Commit(0)
	require.Equal(t, []string{"publish 0-0", "a 4+1 committed 0", "a 5+1 conflict 0"}, owner.take())
}

// The next session may have what was in flight. If its log ends where this one ended, the
// sequencer remembers all of it.
func TestNextSessionHasWhatWasInFlight(t *testing.T) {
	s, owner := open(t, nil)
	s.Take("a", 1, attempt(1, txn.None), 0)
	s.Take("a", 2, attempt(2, txn.None), 0)
	s.Flush()
	s.GiveUp()
	require.Equal(t, []string{"a 1+1 unknown 0", "a 2+1 unknown 0"}, owner.take())
	s.Take("a", 3, attempt(3, txn.None), 0)
	s.Flush()
	last, stamp := s.Last()
	require.Equal(t, txn.ID(2), last)
	require.Equal(t, txn.SessionID(5), stamp)
	s.Open(8, last, stamp, 0)
	require.Equal(t, []string{"a 3+1 committed 2"}, owner.take())
	s.Take("a", 4, attempt(1, txn.None), 0)
	require.Equal(t, []string{"a 4+1 again 0"}, owner.take())
}

// Limits hold for new transactions only. Committed ones keep their answer.
func TestLimits(t *testing.T) {
	s, owner := open(t, func(o *Options) { o.DataBytesMax = 0 })
	require.Equal(t, TooLarge, s.Take("a", 1, attempt(1, txn.None), 0))
	s.o.DataBytesMax = 1
	s.Take("a", 1, attempt(1, txn.None), 0)
	s.Flush()
	s.Commit(0)
	s.o.DataBytesMax = 0
	require.Equal(t, Accepted, s.Take("a", 2, attempt(1, txn.None), 0))
	require.Equal(t, []string{"publish 0-0", "a 1+1 committed 0", "a 2+1 again 0"}, owner.take())
	require.Equal(t, TooManyLocks, s.Take("a", 3, &txn.Attempt{Request: txn.RequestID{2}, Locks: make([]txn.Lock, 3)}, 0))
	require.Equal(t, Beyond, s.Take("a", 4, attempt(3, 5), 0))
}

// For attempts that the window may have forgotten, only the log has the answer.
func TestForgottenRequests(t *testing.T) {
	s, owner := open(t, nil)
	for n := range byte(20) {
		s.Take("a", uint64(n), attempt(n+1, txn.ID(n)-1), 0)
		s.Flush()
		s.Commit(txn.ID(n))
	}
	owner.take()
	old := attempt(100, 3)
	require.Equal(t, MarkTooOld, s.Take("a", 100, old, 0))
	old.Resend = true
	require.Equal(t, Forgotten, s.Take("a", 101, old, 0))
	require.Equal(t, Accepted, s.Take("a", 102, old, 20), "the log was searched")
	s.Flush()
	s.Commit(20)
	require.Equal(t, []string{"publish 20-20", "a 102+1 committed 20"}, owner.take())
}

func TestSealHidesNoCommit(t *testing.T) {
	s, owner := open(t, nil)
	s.Take("a", 1, attempt(1, txn.None), 0)
	s.Flush()
	s.Commit(0)
	s.SetSealed(true)
	require.Equal(t, Accepted, s.Take("a", 2, attempt(1, txn.None), 0))
	require.Equal(t, Sealed, s.Take("a", 3, attempt(2, txn.None), 0))
	require.Equal(t, []string{"publish 0-0", "a 1+1 committed 0", "a 2+1 again 0"}, owner.take())
}
