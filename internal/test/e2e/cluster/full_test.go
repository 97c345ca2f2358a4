package cluster_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/test/e2e/cluster"
	"github.com/waltz-log/waltz/waltz"
)

// Equal disks fill up together. Thanks to their reserve, the log is still read after a restart of
// everything, and goes on when it has moved to larger disks.
func TestFullClusterRestartsAndMoves(t *testing.T) {
	t.Parallel()
	const size = 3 << 20
	c := cluster.New(t, cluster.Options{Storages: 6, Target: 3, Partitions: 2, Storage: cluster.Small})
	small := c.Storages[:3]
	for _, s := range small {
		s.Stop()
		s.Mem().SetSize(size)
		s.Start()
	}
	operator := c.Operate()
	c.StartServer()
	c.Whole(patience)
	m := c.Load(8, 4000)
	require.Eventually(t, func() bool {
		all := c.Front().Stats().Partitions
		return all[0].Stalled || all[1].Stalled // all callers may be waiting for the same one
	}, patience, time.Millisecond)

	c.Front().Kill()
	for _, s := range small {
		s.Kill()
		s.Mem().SetSize(size)
		s.Start()
	}
	c.StartServer()
	client := c.Dial()
	for p := range txn.Partition(2) {
		acknowledged := m.High(p)
		high, err := client.HighWaterMark(t.Context(), p)
		require.NoError(t, err)
		require.GreaterOrEqual(t, high, acknowledged)
		_, err = client.Fetch(t.Context(), p, []waltz.ID{0, high})
		require.NoError(t, err)
		_, _, err = operator.Move(t.Context(), p, []string{"s4", "s5", "s6"})
		require.NoError(t, err)
	}
	require.Eventually(t, func() bool {
		_, first := c.M(0).Member("s4")
		_, second := c.M(1).Member("s4")
		return first && second
	}, patience, time.Millisecond)
	m.Progress(200, patience)
	m.Judge(patience)
}
