package storageclient_test

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/rpc/storageclient"
	"github.com/waltz-log/waltz/metadata"
	"github.com/waltz-log/waltz/metadata/local"
)

// flaky is metadata whose lists fail while fail is set. It counts its watches.
type flaky struct {
	metadata.Store
	fail    atomic.Bool
	watches atomic.Int64 // those that have not ended
	most    atomic.Int64
	lists   atomic.Int64
}

func (s *flaky) List(ctx context.Context, key string) ([]string, error) {
	s.lists.Add(1)
	if s.fail.Load() {
		return nil, errors.New("metadata is away")
	}
	return s.Store.List(ctx, key)
}

func (s *flaky) Watch(ctx context.Context, key string) (<-chan struct{}, error) {
	n := s.watches.Add(1)
	s.most.Store(max(s.most.Load(), n)) // one goroutine watches
	context.AfterFunc(ctx, func() { s.watches.Add(-1) })
	return s.Store.Watch(ctx, key)
}

// A directory has one watch at a time, even if it fails to load again and again.
func TestDirectoryWatchesOnce(t *testing.T) {
	m := &flaky{Store: local.NewMemory()}
	d, err := storageclient.NewDirectory(t.Context(), m, storageclient.Options{ClusterKey: "k"})
	require.NoError(t, err)
	loads := int64(2) // one at once, and one when the watch begins
	require.Eventually(t, func() bool { return m.lists.Load() == loads && m.watches.Load() == 1 }, 10*time.Second, time.Millisecond)
	m.fail.Store(true)
	seen := m.lists.Load()
	save := func(name string) {
		_, err := metadata.SaveStorage(t.Context(), m.Store, metadata.Storage{Name: name, Address: name + ":1"}, metadata.Absent)
		require.NoError(t, err)
	}
	save("s1")
	require.Eventually(t, func() bool { return m.lists.Load() >= seen+2 }, 10*time.Second, time.Millisecond)
	require.LessOrEqual(t, m.watches.Load(), int64(1))
	m.fail.Store(false)
	require.Eventually(t, func() bool { _, ok := d.Find("s1"); return ok }, 10*time.Second, time.Millisecond)
	require.Eventually(t, func() bool { return m.watches.Load() == 1 }, 10*time.Second, time.Millisecond)
	require.NoError(t, d.Close())
	require.Eventually(t, func() bool { return m.watches.Load() == 0 }, 10*time.Second, time.Millisecond)
	require.LessOrEqual(t, m.most.Load(), int64(2), "one that ends, and the next")
}

func TestDirectoryKeepsItsStoragesWhileTheMetadataLacksTheCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		m := local.NewMemory()
		found := func(key string) {
			require.NoError(t, metadata.SaveCluster(ctx, m, metadata.Cluster{Key: key, Name: "n", Partitions: 1}))
		}
		save := func(name, address string) {
			_, err := metadata.SaveStorage(ctx, m, metadata.Storage{Name: name, Address: address}, metadata.Absent)
			require.NoError(t, err)
		}
		remove := func(keys ...string) {
			for _, key := range keys {
				_, version, err := m.Get(ctx, key)
				require.NoError(t, err)
				require.NoError(t, m.Delete(ctx, key, version))
			}
			synctest.Wait()
		}
		save("s1", "s1:1")
		found("k")
		noNetwork := func(context.Context, string) (net.Conn, error) { return nil, net.ErrClosed }
		d, err := storageclient.NewDirectory(ctx, m, storageclient.Options{ClusterKey: "k", Dial: noNetwork})
		require.NoError(t, err)
		defer d.Close()
		before, _ := d.Find("s1")
		kept := func() bool { now, _ := d.Find("s1"); return now == before }

		remove("cluster", metadata.StorageKey("s1"))
		require.True(t, kept(), "the metadata is empty")

		save("s1", "elsewhere:1")
		found("another")
		require.Never(t, func() bool { return !kept() }, 3*time.Second, time.Second, "it has another cluster")
		remove("cluster", metadata.StorageKey("s1"))

		save("s2", "s2:1")
		synctest.Wait()
		found("k") // a rebuild writes this last, and no watch tells of it
		require.Eventually(t, func() bool {
			_, has1 := d.Find("s1")
			_, has2 := d.Find("s2")
			return !has1 && has2
		}, 3*time.Second, time.Second)
	})
}
