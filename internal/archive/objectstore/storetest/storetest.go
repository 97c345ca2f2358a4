// Package storetest checks that an implementation keeps the contract of objectstore.Store.
package storetest

import (
	"io/fs"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/archive/objectstore"
)

// Run checks ranges, listings and deletions in an empty store.
func Run(t *testing.T, s objectstore.Store) {
	ctx := t.Context()
	names, err := s.List(ctx, "", "", 1)
	require.NoError(t, err)
	require.Empty(t, names)
	all := []string{"a/0/1", "a/0/3", "a/1/0", "a/3/2", "a/3/4", "b"}
	for _, name := range all {
		require.NoError(t, s.Create(ctx, name, []byte("0123456789")))
	}

	buf := make([]byte, 4)
	require.NoError(t, s.GetRange(ctx, "b", 6, buf))
	require.Equal(t, "6789", string(buf))
	require.ErrorIs(t, s.GetRange(ctx, "b", 7, buf), objectstore.ErrShort)
	require.ErrorIs(t, s.GetRange(ctx, "b", 20, buf), objectstore.ErrShort)
	require.ErrorIs(t, s.GetRange(ctx, "c", 0, buf), fs.ErrNotExist)

	for _, after := range append([]string{"", "a/0/2", "a/0/9", "a/2/0", "a/3/0", "a/4/0"}, all[:5]...) {
		for _, dir := range []string{"", "a/"} {
			want := slices.DeleteFunc(slices.Clone(all), func(name string) bool { return name <= after || !strings.HasPrefix(name, dir) })
			for _, limit := range []int{1, 2, 10} {
				names, err := s.List(ctx, dir, after, limit)
				require.NoError(t, err)
				require.True(t, slices.Equal(want[:min(limit, len(want))], names), "%d in %q after %q: %v", limit, dir, after, names)
			}
		}
	}

	require.NoError(t, s.Delete(ctx, "a/1/0"))
	require.NoError(t, s.Delete(ctx, "a/1/0"))
	names, err = s.List(ctx, "a/", "a/0/3", 1)
	require.NoError(t, err)
	require.Equal(t, []string{"a/3/2"}, names)
}
