package sequencer

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/base/txn"
)

// after returns attempt n, which has seen nothing, and takes a lock on top of request base.
func after(n, base byte, hash txn.LockHash, others ...txn.Lock) *txn.Attempt {
	a := attempt(n, txn.None, append(others, write(hash))...)
	a.After = []txn.After{{Lock: hash, Request: txn.RequestID{base}}}
	return a
}

// settle takes an attempt, commits everything, and returns the last answer.
func settle(t *testing.T, s *Sequencer, owner *told, from string, a *txn.Attempt) string {
	t.Helper()
	require.Equal(t, Accepted, s.Take(from, uint64(a.Request[0]), a, 0))
	s.Flush()
	s.Commit(s.Next() - 1)
	all := owner.take()
	return all[len(all)-1]
}

func TestChainCommitsInOneFrame(t *testing.T) {
	s, owner := open(t, nil)
	s.Take("a", 1, attempt(1, txn.None, write(6)), 0)
	s.Take("a", 2, after(2, 1, 6), 0)
	require.Equal(t, "a 1+3 committed 0", settle(t, s, owner, "a", after(3, 2, 6)))
	require.Equal(t, "a 2+1 again 1", settle(t, s, owner, "a", after(2, 1, 6)))
}

func TestChainBreaksWhereAnotherTookTheLock(t *testing.T) {
	s, owner := open(t, nil)
	settle(t, s, owner, "a", attempt(1, txn.None, write(6)))
	s.Take("b", 2, attempt(2, 0, write(6)), 0)
	s.Take("a", 3, after(3, 1, 6), 0)
	require.Empty(t, owner.take(), "the conflict waits for its cause")
	s.Flush()
	s.Commit(1)
	require.Contains(t, owner.take(), "a 3+1 conflict 1")

	seen := after(4, 1, 6)
	seen.ClientHWM = 1
	require.Equal(t, "a 4+1 conflict 1", settle(t, s, owner, "a", seen), "the high-water mark does not help")
	require.Equal(t, "a 5+1 conflict 0", settle(t, s, owner, "a", after(5, 1, 7)), "the request did not take this lock")
}

func TestChainChecksOtherLocksAndTheKey(t *testing.T) {
	s, owner := open(t, nil)
	key := []byte("k")
	hash := txn.HashKey(key)
	settle(t, s, owner, "a", attempt(1, txn.None, write(6), write(hash)))
	require.Equal(t, "a 2+1 conflict 0", settle(t, s, owner, "a", after(2, 1, 6, write(hash))))
	keyed := after(3, 1, hash)
	keyed.Key = key
	require.Equal(t, "a 3+1 conflict 0", settle(t, s, owner, "a", keyed))
	require.Equal(t, "a 4+1 committed 1", settle(t, s, owner, "a", after(4, 1, 6, write(8))))
}

func TestChainWaitsForItsBase(t *testing.T) {
	s, owner := open(t, nil)
	require.Equal(t, TooEarly, s.Take("a", 2, after(2, 1, 6), 0))
	require.Empty(t, owner.take())
	settle(t, s, owner, "a", attempt(1, txn.None, write(6)))
	require.Equal(t, "a 2+1 committed 1", settle(t, s, owner, "a", after(2, 1, 6)))
}

func TestChainOnAForgottenBaseIsStale(t *testing.T) {
	s, owner := open(t, nil)
	settle(t, s, owner, "a", attempt(1, txn.None, write(6)))
	for n := range byte(8) {
		settle(t, s, owner, "a", attempt(10+n, s.Committed()))
	}
	late := after(2, 1, 6)
	late.SentHWM, late.AfterCommitted = 0, true
	require.Equal(t, "a 2+1 stale 0", settle(t, s, owner, "a", late))
}

func TestChainEndsWithItsSession(t *testing.T) {
	s, owner := open(t, nil)
	settle(t, s, owner, "a", attempt(1, txn.None, write(6)))
	settle(t, s, owner, "a", after(2, 1, 6))
	s.Open(8, 1, 5, 0)
	require.Equal(t, "a 2+1 again 1", settle(t, s, owner, "a", after(2, 1, 6)))
	require.Equal(t, "a 3+1 conflict 1", settle(t, s, owner, "a", after(3, 2, 6)))
}

func TestWinnerIsToldOfLosers(t *testing.T) {
	s, owner := open(t, func(o *Options) { o.WindowTransactions = 64 })
	n := byte(0)
	take := func(from string, hwm txn.ID) string {
		n++
		return settle(t, s, owner, from, attempt(n, hwm, write(6)))
	}
	lose := func(from string) { require.Contains(t, take(from, txn.None), "conflict") }
	wins := func(from, how, why string) { require.Contains(t, take(from, s.Committed()), how, why) }
	wins("a", "committed", "nobody has lost")
	lose("b")
	wins("a", "contended", "b has lost")
	wins("a", "committed", "the hint is given once")
	lose("b")
	wins("b", "committed", "its own loss")
	wins("a", "committed", "b has had its turn")
	lose("a")
	lose("b")
	wins("b", "contended", "a has lost, too")
	lose("b")
	s.Advance(s.Time() + lossLife)
	wins("a", "committed", "the loss has expired")
	require.Empty(t, s.losers.locks)
}

func TestLosersAreBounded(t *testing.T) {
	var l losers
	for hash := range txn.LockHash(3 * losersMax) {
		l.lost("a", hash, 0)
		require.LessOrEqual(t, len(l.locks), losersMax)
	}
}
