package backup_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/backup"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/test/e2e/cluster"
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
		s := backup.NewMemory()
		_, err := backup.Run(t.Context(), c.Dial(), s, backup.Options{})
		require.NoError(t, err)
		c.Front().Stop(t.Context())
		c.StartServer()
		client := c.Dial()
		appendOne(t, client)
		c.Front().Metadata.Suffer(cluster.Hanging)

		_, err = backup.Run(t.Context(), client, s, backup.Options{})
		require.NoError(t, err)
		require.Equal(t, backup.RecordsOf(t, client), backup.Contents(t, s))

		f := backup.Follow(t, client, s, backup.Options{Interval: time.Hour})
		synctest.Wait()
		appendOne(t, client)
		require.NoError(t, f.Stop())
		require.Equal(t, backup.RecordsOf(t, client), backup.Contents(t, s), "a backup that is stopped copies the rest")

		other := backup.NewMemory()
		_, err = backup.OpenWriter(t.Context(), other, backup.Manifest{ClusterKey: "another", Partitions: 1})
		require.NoError(t, err)
		_, err = backup.Run(t.Context(), client, other, backup.Options{})
		require.ErrorIs(t, err, backup.ErrOtherLog)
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
		result, err := backup.Run(t.Context(), client, backup.NewMemory(), backup.Options{})
		require.NoError(t, err)
		require.Equal(t, ancestors, result.Ancestors)
	})
}
