package backup

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/e2e/cluster"
	"github.com/waltz-log/waltz/internal/txn"
	"github.com/waltz-log/waltz/metadata"
	"github.com/waltz-log/waltz/waltz"
)

func appendOne(t *testing.T, c *waltz.Client) {
	t.Helper()
	_, err := c.Append(t.Context(), 0, waltz.Transaction{})
	require.NoError(t, err)
}

// The second server has never read the ancestors, like a server of an earlier release.
func TestBackupContinuesWhileTheMetadataIsDown(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := cluster.New(t, cluster.Options{Storage: cluster.Small})
		c.StartServer()
		s := newMemory()
		_, err := Run(t.Context(), c.Dial(), s, Options{})
		require.NoError(t, err)
		c.Front().Stop(t.Context())
		c.StartServer()
		client := c.Dial()
		appendOne(t, client)
		c.Front().Metadata.Suffer(cluster.Hanging)

		_, err = Run(t.Context(), client, s, Options{})
		require.NoError(t, err)
		require.Equal(t, recordsOf(t, client), contents(t, s))

		f := follow(t, client, s, Options{Interval: time.Hour})
		synctest.Wait()
		appendOne(t, client)
		require.NoError(t, f.stop())
		require.Equal(t, recordsOf(t, client), contents(t, s), "a backup that is stopped copies the rest")

		other := newMemory()
		_, err = OpenWriter(t.Context(), other, Manifest{ClusterKey: "another", Partitions: 1})
		require.NoError(t, err)
		_, err = Run(t.Context(), client, other, Options{})
		require.ErrorIs(t, err, ErrOtherLog)
	})
}

func TestFirstBackupHasTheAncestorsThatTheMetadataHasLost(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := cluster.New(t, cluster.Options{Storage: cluster.Small})
		ancestors := []metadata.Ancestor{{Key: "parent", RestoredAt: time.Unix(1, 0).UTC(), Cuts: []txn.ID{txn.None}}}
		require.NoError(t, metadata.SaveAncestors(t.Context(), c.Meta, ancestors))
		client := c.Team("a").Dial("a")
		appendOne(t, client)
		for _, key := range []string{"cluster", "ancestors/0"} {
			_, version, err := c.Meta.Get(t.Context(), key)
			require.NoError(t, err)
			require.NoError(t, c.Meta.Delete(t.Context(), key, version))
		}
		result, err := Run(t.Context(), client, newMemory(), Options{})
		require.NoError(t, err)
		require.Equal(t, ancestors, result.Ancestors)
	})
}
