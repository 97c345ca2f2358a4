package cluster_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/test/e2e/cluster"
)

// All connections between the server and its storages break under load, again and again.
// The store sessions must go on, and clients must notice only a delay.
//
// Time is virtual, because a session rightly ends if a busy machine takes seconds to connect again.
func TestHiccupEndsNoSession(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, m := start(t, cluster.Options{Partitions: 3, Latency: 2 * time.Millisecond})
		sessions := func() (all []txn.SessionID) {
			for p := range m.Partitions() {
				all = append(all, c.M(p).Session)
			}
			return all
		}
		before := sessions()

		for range sized(10, 200) {
			for _, s := range c.Storages {
				for _, l := range s.Links() {
					l.Break()
				}
			}
			m.Progress(100, patience)
		}

		require.Equal(t, before, sessions())
		m.Judge(patience)
	})
}
