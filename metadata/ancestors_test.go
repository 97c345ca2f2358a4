package metadata_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/base/vfs"
	"github.com/waltz-log/waltz/metadata"
	"github.com/waltz-log/waltz/metadata/local"
)

func TestAncestors(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	s, err := local.Open(local.Options{FS: vfs.NewMem(), Dir: "/metadata"})
	require.NoError(t, err)
	defer func() { require.NoError(t, s.Close()) }()
	loaded := func() []metadata.Ancestor {
		all, err := metadata.LoadAncestors(ctx, s)
		require.NoError(t, err)
		return all
	}
	require.Empty(t, loaded())

	const frozen = `{"format_version":1,"key":"a","restored_at":"2026-01-31T12:00:00Z","cuts":[7,-1,3]}`
	_, err = s.Set(ctx, "ancestors/0", []byte(frozen), metadata.Absent)
	require.NoError(t, err)
	a := metadata.Ancestor{Key: "a", RestoredAt: time.Date(2026, 1, 31, 12, 0, 0, 0, time.UTC), Cuts: []txn.ID{7, -1, 3}}
	require.Equal(t, []metadata.Ancestor{a}, loaded())

	b := metadata.Ancestor{Key: "b", Cuts: []txn.ID{5, 4, 9}}
	require.NoError(t, metadata.SaveAncestors(ctx, s, metadata.Descend(loaded(), b)))
	require.Equal(t, []metadata.Ancestor{{Key: "a", RestoredAt: a.RestoredAt, Cuts: []txn.ID{5, -1, 3}}, b}, loaded())

	require.NoError(t, metadata.SaveAncestors(ctx, s, []metadata.Ancestor{a}))
	require.Equal(t, []metadata.Ancestor{a}, loaded())

	_, err = s.Set(ctx, "ancestors/1", []byte(`{"format_version":2}`), metadata.Absent)
	require.NoError(t, err)
	_, err = metadata.LoadAncestors(ctx, s)
	require.ErrorIs(t, err, metadata.ErrNewerFormat)
}
