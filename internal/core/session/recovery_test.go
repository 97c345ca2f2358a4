package session_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/session"
)

// log returns the promise of a replica that has installed a session. All its records have
// the same stamp.
func log(installed, stamp txn.SessionID, last txn.ID) session.Promise {
	p := session.Promise{Installed: installed, Last: last, Committed: last - 1}
	if last > txn.None {
		p.Map = session.Map{{Stamp: stamp}}
	}
	return p
}

// The fullest log is the one that reaches the latest session, because it has installed the
// session or has a record of it. Among several such logs, it is the longest.
func TestFullerLogIsKept(t *testing.T) {
	for _, c := range []struct {
		name        string
		full, other session.Promise
	}{
		{"longer", log(3, 3, 9), log(3, 3, 8)},
		{"newcomer with more", log(0, 3, 9), log(3, 3, 8)},
		{"later session, shorter", log(4, 3, 5), log(3, 3, 8)},
		{"a record", log(0, 1, 0), log(0, 0, txn.None)},
	} {
		t.Run(c.name, func(t *testing.T) {
			require.True(t, c.full.Fuller(c.other))
			require.False(t, c.other.Fuller(c.full))
			require.False(t, c.full.Fuller(c.full))
		})
	}
}

// A replica that was given up by a forced recovery can have committed records that the
// partition has lost.
func TestTrustedUpTo(t *testing.T) {
	kept := session.Recovery{Session: 5, Last: 6, Installed: 4, Opened: 4}
	stale := session.Recovery{Session: 5, Last: 6, Installed: 3, Opened: 4}
	for _, c := range []struct {
		name       string
		recoveries []session.Recovery
		of         session.Promise
		want       txn.ID
	}{
		{"no recovery", nil, log(4, 4, 10), 9},
		{"the replica missed a recovery", []session.Recovery{kept}, log(4, 4, 10), 6},
		{"it missed one, and knows less to be committed", []session.Recovery{kept}, log(4, 4, 5), 4},
		{"it took part after the recovery", []session.Recovery{kept}, log(6, 4, 10), 9},
		{"it missed one that kept a stale log", []session.Recovery{stale}, log(4, 4, 10), txn.None},
		{"it missed one that kept a log that was given up before", []session.Recovery{kept, {Session: 8, Last: 6, Installed: 4, Opened: 4}}, log(6, 4, 10), txn.None},
	} {
		t.Run(c.name, func(t *testing.T) {
			require.Equal(t, c.want, session.PartitionState{Recoveries: c.recoveries}.Trusted(c.of))
		})
	}
}

// A recovery claims a session. So a server with an open session hears of it, and its next
// compare-and-set fails. The recovery is also recorded in M.
func TestRecover(t *testing.T) {
	before := session.PartitionState{Session: 7, Opened: 6, Target: []string{"s1", "s2"}, Members: []session.Member{
		{Storage: "s1", Incarnation: 1, Installed: 6}, {Storage: "s2", Incarnation: 2, Installed: 6}, {Storage: "s3", Incarnation: 3},
	}}
	promise := session.Promise{Replica: session.Identity{Incarnation: 4}, Promised: 9, Installed: 5, Last: 8, Map: session.Map{{Stamp: 5}}}
	claimed, open := before.ClaimRecovery(2, promise, 3)
	require.Equal(t, session.Open{Partition: 2, Session: 13, After: 9}, open, "the replica gives up what it has promised")
	require.Equal(t, txn.SessionID(13), claimed.Session)
	require.Equal(t, before.Members, claimed.Members, "nothing is given up before the replica has promised")
	m := claimed.Recover(session.Held{Storage: "s3", Promise: promise}, 1)
	require.Equal(t, txn.SessionID(13), m.Session)
	require.Equal(t, txn.SessionID(6), m.Opened)
	require.Equal(t, []session.Member{{Storage: "s3", Incarnation: 4, Installed: 5}}, m.Members)
	require.Equal(t, []string{"s3"}, m.Target)
	require.Equal(t, []session.Recovery{{At: 1, Session: 13, Kept: "s3", Last: 8, LastStamp: 5, Installed: 5, Opened: 6, Gone: []string{"s1", "s2"}}}, m.Recoveries)
	require.Len(t, before.Members, 3)
	for range 40 {
		m, _ = m.ClaimRecovery(2, promise, 0)
		m = m.Recover(session.Held{Storage: "s3", Promise: promise}, 1)
	}
	require.Len(t, m.Recoveries, 16)
	require.Equal(t, txn.None, m.Trusted(log(6, 6, 10)), "what is forgotten is not trusted")
}
