package backup

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/e2e/cluster"
)

func TestTwoFollowersThroughFailovers(t *testing.T) {
	t.Parallel()
	const patience = 2 * time.Minute
	c := cluster.New(t, cluster.Options{Partitions: 3, Storage: cluster.Small})
	c.StartServer()
	c.Whole(patience)
	s, o := Folder(t.TempDir()), Options{Interval: 20 * time.Millisecond, Timeout: patience, ObjectBytes: 4 << 10}
	followers := []*follower{follow(t, c.Dial(), s, o), follow(t, c.Dial(), s, o)}
	load := c.Load(3, 100)
	for range 2 {
		load.Progress(50, patience)
		c.Front().Kill()
		c.StartServer()
	}
	load.Progress(50, patience)
	load.Halt()
	require.Eventually(t, func() bool {
		r, err := Open(t.Context(), s)
		if err != nil {
			return false
		}
		records, _ := r.Size()
		return records >= int64(load.Acked())
	}, patience, 10*time.Millisecond)
	for _, f := range followers {
		require.NoError(t, f.stop())
	}
	require.True(t, slices.Equal(recordsOf(t, c.Dial()), contents(t, s)))
	load.Judge(patience)
}
