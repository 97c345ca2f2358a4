package zk_test

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/internal/base/vfs"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/metadata"
	"github.com/waltz-log/waltz/metadata/zk"
	"github.com/waltz-log/waltz/storage"
	"github.com/waltz-log/waltz/waltz"
)

// The client finds a server in ZooKeeper, goes on without ZooKeeper, and finds the server
// again after it has moved.
func TestClientFindsItsServers(t *testing.T) {
	t.Parallel()
	address := servers.ZooKeeper(t).NewDatabase(t)
	p := dbtest.NewProxy(t, address)
	disk := vfs.NewMem()
	run := func() (*embedded.Waltz, metadata.Server) {
		w, err := embedded.Open(testContext(t), embedded.Options{
			FS: disk, Dir: "/log", Listen: "127.0.0.1:0", Storage: storage.Options{JournalFileBytes: 1 << 20},
		})
		require.NoError(t, err)
		return w, metadata.Server{Name: "a", Address: w.Addr().String()}
	}
	dialed := make(chan *waltz.Client, 1)
	go func() { // it waits for a server
		c, err := waltz.Dial(testContext(t), p.URL(), waltz.Options{Schemes: []waltz.Scheme{zk.Scheme}})
		if err != nil {
			t.Error(err)
		}
		dialed <- c
	}()
	w, server := run()
	s := open(t, address)
	_, err := metadata.AnnounceServer(testContext(t), s, server)
	require.NoError(t, err)
	c := <-dialed
	require.NotNil(t, c)
	defer func() { require.NoError(t, c.Close()) }()

	p.Refuse()
	_, err = c.Append(testContext(t), 0, waltz.Transaction{})
	require.NoError(t, err)
	p.Accept()

	require.NoError(t, w.Close(testContext(t)))
	require.NoError(t, s.Close())
	w, server = run()
	defer func() { require.NoError(t, w.Close(context.Background())) }()
	_, err = metadata.AnnounceServer(testContext(t), open(t, address), server)
	require.NoError(t, err)
	id, err := c.Append(testContext(t), 0, waltz.Transaction{})
	require.NoError(t, err)
	require.Equal(t, waltz.ID(1), id)
}

func TestSchemeRefusesMalformedAddresses(t *testing.T) {
	_, err := waltz.Dial(t.Context(), "zk://h:1/a//b", waltz.Options{Schemes: []waltz.Scheme{zk.Scheme}})
	require.ErrorIs(t, err, waltz.ErrAddress)
	require.ErrorContains(t, err, "root")
}
