package metadata_test

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/metadata"
	"github.com/waltz-log/waltz/metadata/local"
)

func TestRaisedFormatStopsOnlyOldServers(t *testing.T) {
	ctx := t.Context()
	s := local.NewMemory()
	require.NoError(t, metadata.RaiseFormat(ctx, s))
	require.NoError(t, metadata.Found(ctx, s, metadata.Founding{
		Cluster:  metadata.NewCluster("c", 1),
		Storages: []metadata.Storage{{Name: "s1", Address: "s1:1"}},
		Targets:  [][]string{{"s1"}},
	}))
	raised, err := metadata.FormatRaised(ctx, s)
	require.NoError(t, err)
	require.True(t, raised)
	require.NoError(t, metadata.RaiseFormat(ctx, s))

	c, err := metadata.LoadCluster(ctx, s)
	require.NoError(t, err)
	require.Equal(t, 1, c.FormatVersion, "released clients refuse a higher one")
	storages, err := metadata.ListStorages(ctx, s)
	require.NoError(t, err)
	require.Len(t, storages, 1)

	// A released server decodes every key below the storages.
	names, err := s.List(ctx, metadata.StoragesKey)
	require.NoError(t, err)
	require.Contains(t, names[0], "upgrade-waltz")
	value, _, err := s.Get(ctx, metadata.StorageKey(names[0]))
	require.NoError(t, err)
	require.Error(t, json.Unmarshal(value, new(metadata.Storage)))

	_, err = s.Set(ctx, metadata.StorageKey(strings.Replace(names[0], "2", "3", 1)), []byte("3"), metadata.Absent)
	require.NoError(t, err)
	_, err = metadata.ListStorages(ctx, s)
	require.ErrorIs(t, err, metadata.ErrNewerFormat)
}
