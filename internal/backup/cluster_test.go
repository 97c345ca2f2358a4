package backup_test

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/backup"
	"github.com/waltz-log/waltz/internal/ops/admin"
	"github.com/waltz-log/waltz/internal/test/e2e/cluster"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/waltz"
)

const patience = 2 * time.Minute

func TestTwoFollowersThroughFailovers(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Options{Partitions: 3, Storage: cluster.Small})
	c.StartServer()
	c.Whole(patience)
	s, o := backup.Folder(t.TempDir()), backup.Options{Interval: 20 * time.Millisecond, Timeout: patience, ObjectBytes: 4 << 10}
	followers := []*backup.Follower{backup.Follow(t, c.Dial(), s, o), backup.Follow(t, c.Dial(), s, o)}
	load := c.Load(3, 100)
	for range 2 {
		load.Progress(50, patience)
		c.Front().Kill()
		c.StartServer()
	}
	load.Progress(50, patience)
	load.Halt()
	require.Eventually(t, func() bool {
		r, err := backup.Open(t.Context(), s)
		if err != nil {
			return false
		}
		records, _ := r.Size()
		return records >= int64(load.Acked())
	}, patience, 10*time.Millisecond)
	for _, f := range followers {
		require.NoError(t, f.Stop())
	}
	require.True(t, slices.Equal(backup.RecordsOf(t, c.Dial()), backup.Contents(t, s)))
	load.Judge(patience)
}

func TestTwoFollowersPackAndPruneThroughFailovers(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	c := cluster.New(t, cluster.Options{Partitions: 3, Storage: cluster.Small})
	c.StartServer()
	c.Whole(patience)
	s := backup.Folder(t.TempDir())
	start := func(packBytes int64) *backup.Follower {
		return backup.Follow(t, c.Dial(), s, backup.Options{
			Interval: 20 * time.Millisecond, Timeout: patience, ObjectBytes: 4 << 10,
			Packs: true, PackBytes: packBytes, PackAge: 200 * time.Millisecond, PruneAfter: 1, CheckEvery: time.Second,
		})
	}
	followers := []*backup.Follower{start(8 << 10), start(13 << 10)}
	load := c.Load(3, 100)
	for range 4 {
		load.Progress(200, patience)
		backup.Contents(t, s)
		c.Front().Kill()
		c.StartServer()
	}
	load.Halt()
	require.Eventually(t, func() bool {
		r, err := backup.Open(t.Context(), s)
		if err != nil {
			return false
		}
		records, _ := r.Size()
		return records >= int64(load.Acked()) && followers[0].Status().Pruned+followers[1].Status().Pruned > 0
	}, patience, 10*time.Millisecond)
	for _, f := range followers {
		require.NoError(t, f.Stop())
		require.Zero(t, f.Status().Repaired)
	}
	require.True(t, slices.Equal(backup.RecordsOf(t, c.Dial()), backup.Contents(t, s)))
}

func TestForcedRecoveryWithALossIsRefused(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Options{Storage: cluster.Small})
	c.StartServer()
	c.Whole(patience)
	operator := &admin.Cluster{Metadata: c.Meta, Storages: c.Operate().Storages, AskMax: patience}
	appendAndBackUp := func(s backup.Store, n int) error {
		client := c.Dial()
		defer func() { require.NoError(t, client.Close()) }()
		for range n {
			_, err := client.Append(t.Context(), 0, waltz.Transaction{})
			require.NoError(t, err)
		}
		_, err := backup.Run(t.Context(), client, s, backup.Options{Timeout: patience})
		return err
	}
	s := backup.NewMemory()
	require.NoError(t, appendAndBackUp(s, 1))
	c.Equal(0, 0, patience)
	c.Storages[0].Kill()
	require.NoError(t, appendAndBackUp(s, 2))
	want := backup.Contents(t, s)

	c.Front().Stop(t.Context())
	c.Storages[1].Kill()
	c.Storages[2].Kill()
	c.Storages[0].Start()
	require.Eventually(t, func() bool { // until the operator's connections have noticed all that
		_, err := operator.ForceRecover(t.Context(), 0, admin.Recover{Accept: true})
		return err == nil
	}, patience, 10*time.Millisecond)
	c.StartServer()
	err := appendAndBackUp(s, 3)
	require.ErrorIs(t, err, backup.ErrOtherHistory)
	require.ErrorContains(t, err, "partition 0 has another transaction with the ID 2")
	require.Equal(t, want, backup.Contents(t, s))
}
