package zk_test

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/internal/base/vfs"
	"github.com/waltz-log/waltz/metadata"
	"github.com/waltz-log/waltz/metadata/zk"
	"github.com/waltz-log/waltz/storage"
	"github.com/waltz-log/waltz/waltz"
)

// A server of another log has got the address of one that has died, whose entry is still there.
func TestClientUsesOnlyTheClusterOfItsAddress(t *testing.T) {
	t.Parallel()
	ctx, address := testContext(t), servers.ZooKeeper(t).NewDatabase(t)
	s := open(t, address)
	var keys []string
	for _, name := range []string{"a-stray", "b-ours"} {
		w, err := embedded.Open(ctx, embedded.Options{FS: vfs.NewMem(), Dir: "/log", Listen: "127.0.0.1:0", Storage: storage.Options{JournalFileBytes: 1 << 20}})
		require.NoError(t, err)
		defer func() { require.NoError(t, w.Close(context.Background())) }()
		c, err := waltz.Dial(ctx, "waltz://"+w.Addr().String(), waltz.Options{})
		require.NoError(t, err)
		keys = append(keys, c.LogID())
		require.NoError(t, c.Close())
		_, err = metadata.AnnounceServer(ctx, s, metadata.Server{Name: name, Address: w.Addr().String()})
		require.NoError(t, err)
	}
	require.NoError(t, metadata.Create(ctx, s, metadata.Cluster{Key: keys[1], Name: "ours", Partitions: 1}, []string{"s1"}))

	c, err := waltz.Dial(ctx, address, waltz.Options{Schemes: []waltz.Scheme{zk.Scheme}})
	require.NoError(t, err)
	require.Equal(t, keys[1], c.LogID())
	require.NoError(t, c.Close())

	_, err = waltz.Dial(ctx, address, waltz.Options{Schemes: []waltz.Scheme{zk.Scheme}, ClusterKey: keys[0]})
	require.ErrorIs(t, err, waltz.ErrOtherCluster, "address and option name different logs")
}
