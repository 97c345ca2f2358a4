package zk_test

import (
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/metadata"
	"github.com/waltz-log/waltz/metadata/metadatatest"
	"github.com/waltz-log/waltz/metadata/zk"
)

var servers dbtest.Servers

func TestMain(m *testing.M) { os.Exit(servers.Run(m)) }

// open opens a store at an address. It is closed after the test.
func open(t testing.TB, address string) *zk.Store {
	t.Helper()
	return openFor(t, address, zk.SessionTimeoutDefault)
}

// shortSession is for tests that wait until a session is over. On a busy machine, such a
// session may also end without a reason, so their changes must be prepared for that.
const shortSession = time.Second

func openFor(t testing.TB, address string, session time.Duration) *zk.Store {
	t.Helper()
	o, err := zk.Parse(address)
	require.NoError(t, err)
	o.SessionTimeout = session
	s, err := zk.Open(o)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, s.Close()) })
	return s
}

func TestZooKeeperBehavesAsAStore(t *testing.T) {
	t.Parallel()
	metadatatest.Run(t, func(t *testing.T) metadatatest.Tree {
		address := servers.ZooKeeper(t).NewDatabase(t)
		var last metadata.Store
		session := func(t *testing.T) metadata.Store {
			last = open(t, address)
			return last
		}
		return metadatatest.Tree{
			Session: session,
			Reopen: func(t *testing.T) metadata.Store {
				require.NoError(t, last.Close())
				return session(t)
			},
			Fragile: func(t *testing.T) (s metadata.Store, cut, heal func()) {
				p := dbtest.NewProxy(t, address)
				return openFor(t, p.URL(), shortSession), p.Refuse, p.Accept
			},
		}
	})
}
