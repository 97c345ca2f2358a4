package cluster_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/backup/retention"
	"github.com/waltz-log/waltz/internal/ops/admin"
	"github.com/waltz-log/waltz/metadata"
)

// A copy of the metadata from before a limit was raised must not delete what the new limit keeps.
func TestCopyOfTheMetadataWithAnOlderLimit(t *testing.T) {
	short := metadata.Retention{Age: time.Minute, Discard: true}
	withRetention(t, short, func(t *testing.T, w *retained) {
		w.add(20)
		copied := w.M(0)
		_, err := w.Operate().SetRetention(w.ctx, retention.Request{Limit: "7d"})
		require.NoError(t, err)
		time.Sleep(2 * time.Minute)

		w.Front().Kill()
		w.set(short)
		_, version, err := metadata.LoadPartition(w.ctx, w.Meta, 0)
		require.NoError(t, err)
		_, err = metadata.SavePartition(w.ctx, w.Meta, 0, copied, version)
		require.NoError(t, err)
		w.StartServer()
		time.Sleep(10 * time.Second)
		require.Zero(t, w.M(0).Start)

		_, err = w.Operate().UpdateMetadata(w.ctx, admin.Update{})
		require.NoError(t, err)
		require.Zero(t, w.settled().LocalStart)
		require.NoError(t, w.read(w.ctx, 0))
	})
}
