package admin_test

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/session"
	"github.com/waltz-log/waltz/internal/ops/admin"
	"github.com/waltz-log/waltz/metadata"
	"github.com/waltz-log/waltz/metadata/local"
)

// trim raises the start of partition 0 on some storages, in the session of usual.
func (r *rack) trim(start txn.ID, setting metadata.Retention, names ...string) {
	data, err := json.Marshal(setting)
	require.NoError(r.t, err)
	for _, name := range names {
		c := r.client(name)
		is, err := c.Open(r.t.Context(), session.Open{Session: 5})
		require.NoError(r.t, err)
		m := session.Trim{Session: 5, Replica: is.Replica, Start: start, Stamp: min(txn.SessionID(start), 1), Setting: data}
		require.NoError(r.t, c.Trim(r.t.Context(), m))
	}
}

// trimmed is usual with the local start 3 in partition 0. Storage s3 ends below it, and has missed
// a change of the archive. It returns the cluster with rebuilt metadata.
func (r *rack) trimmed() *admin.Cluster {
	r.usual()
	r.trim(0, metadata.Retention{Bytes: 2 << 20, Archive: "/old", Revision: 1}, "s3")
	r.trim(3, metadata.Retention{Bytes: 2 << 20, Archive: "/new", Revision: 2}, "s1", "s2")
	c := &admin.Cluster{Metadata: local.NewMemory(), Storages: r.directory}
	done, err := admin.RebuildMetadata(r.t.Context(), c.Metadata, r.rebuild("s1", "s2", "s3", "s4"))
	require.NoError(r.t, err)
	require.Equal(r.t, "/new", done.Retention.Archive)
	return c
}

func TestMetadataGetsTheRetentionBack(t *testing.T) {
	onRack(t, "", func(t *testing.T, r *rack) {
		c := r.trimmed()
		requireBack := func() {
			s, err := c.Status(t.Context(), nil)
			require.NoError(t, err)
			require.Equal(t, &admin.Retention{Bytes: 2 << 20, Archive: "/new", Earlier: []string{}}, s.Retention)
			state, _, err := metadata.LoadPartition(t.Context(), c.Metadata, 0)
			require.NoError(t, err)
			require.EqualValues(t, 3, state.Start)
			keys, err := c.Metadata.List(t.Context(), metadata.StoragesKey)
			require.NoError(t, err)
			require.Len(t, keys, len(s.Storages)+1, "the marker of the format")
		}
		requireBack()

		_, version, err := metadata.LoadRetention(t.Context(), c.Metadata)
		require.NoError(t, err)
		_, err = metadata.SaveRetention(t.Context(), c.Metadata, metadata.Retention{Archive: "/old", Revision: 1}, version)
		require.NoError(t, err)
		_, version, err = metadata.LoadPartition(t.Context(), c.Metadata, 0)
		require.NoError(t, err)
		_, err = metadata.SavePartition(t.Context(), c.Metadata, 0, metadata.PartitionState{Target: []string{"s1", "s2", "s3"}}, version)
		require.NoError(t, err)
		_, err = c.UpdateMetadata(t.Context(), admin.Update{Accept: true})
		require.NoError(t, err)
		requireBack()
	})
}

func TestForcedRecoveryStaysAboveTheStart(t *testing.T) {
	onRack(t, "", func(t *testing.T, r *rack) {
		c := r.trimmed()
		r.wipe("s1", "key")
		_, err := c.ForceRecover(t.Context(), 0, admin.Recover{Accept: true, Keep: "s3"})
		require.ErrorIs(t, err, admin.ErrRefused)
		require.ErrorContains(t, err, "waltz restore --from /new")

		report, err := c.ForceRecover(t.Context(), 0, admin.Recover{Accept: true})
		require.NoError(t, err)
		require.Equal(t, "s2", report.Recovery.Kept)
		require.Contains(t, report.Losses[len(report.Losses)-1], "the archive /new may have transactions above 3")
	})
}
