package admin_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/backup/retention"
	"github.com/waltz-log/waltz/metadata"
)

// A change gets the latest revision, so it must not start from an old copy of the retention.
func TestAChangeOfOldMetadataKeepsTheArchive(t *testing.T) {
	onRack(t, "", func(t *testing.T, r *rack) {
		c := r.trimmed()
		_, version, err := metadata.LoadRetention(t.Context(), c.Metadata)
		require.NoError(t, err)
		_, err = metadata.SaveRetention(t.Context(), c.Metadata, metadata.Retention{Archive: "/old", Revision: 1}, version)
		require.NoError(t, err)
		_, err = c.SetRetention(t.Context(), retention.Request{Limit: "7d"})
		require.NoError(t, err)
		stored, _, err := metadata.LoadRetention(t.Context(), c.Metadata)
		require.NoError(t, err)
		require.Equal(t, "/new", stored.Archive)
	})
}
