package metadatatest

import (
	"bytes"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/metadata"
)

// absent: the version of a missing key matches no key, and neither do versions that no key
// can have.
func absent(t *testing.T, tree Tree) {
	ctx, s := t.Context(), session(t, tree)
	v, err := s.Set(ctx, "k", []byte("v"), metadata.Absent)
	require.NoError(t, err)
	for _, version := range []metadata.Version{metadata.Absent, metadata.Absent - 1, v + 1<<32, v - 1<<32} {
		require.ErrorIs(t, s.Delete(ctx, "k", version), metadata.ErrVersion)
		require.ErrorIs(t, s.Delete(ctx, "other", version), metadata.ErrNotFound)
		_, err = s.Set(ctx, "k", []byte("w"), version)
		require.ErrorIs(t, err, metadata.ErrVersion)
	}
	value, _, err := s.Get(ctx, "k")
	require.NoError(t, err)
	require.Equal(t, "v", string(value))
}

// versionsAgain: a version belongs to one life of a key, except that all lives may begin with
// the same one.
func versionsAgain(t *testing.T, tree Tree) {
	ctx, s := t.Context(), session(t, tree)
	first, err := s.Set(ctx, "k", []byte("1"), metadata.Absent)
	require.NoError(t, err)
	second, err := s.Set(ctx, "k", []byte("2"), first)
	require.NoError(t, err)
	require.NoError(t, s.Delete(ctx, "k", second))
	_, err = s.Set(ctx, "k", []byte("3"), second)
	require.ErrorIs(t, err, metadata.ErrVersion)
	_, err = s.Set(ctx, "k", []byte("3"), metadata.Absent)
	require.NoError(t, err)
	_, err = s.Set(ctx, "k", []byte("4"), second)
	require.ErrorIs(t, err, metadata.ErrVersion)
}

func parents(t *testing.T, tree Tree) {
	ctx, s := t.Context(), session(t, tree)
	v, err := s.Set(ctx, "top/dir/k", []byte("v"), metadata.Absent)
	require.NoError(t, err)
	_, version, err := s.Get(ctx, "top/dir")
	require.ErrorIs(t, err, metadata.ErrNotFound)
	require.Equal(t, metadata.Absent, version)
	_, err = s.Set(ctx, "top/dir", []byte("v"), metadata.Absent)
	require.ErrorIs(t, err, metadata.ErrNested)
	_, err = s.Set(ctx, "top/dir", []byte("v"), 0)
	require.ErrorIs(t, err, metadata.ErrVersion)
	require.ErrorIs(t, s.Delete(ctx, "top/dir", 0), metadata.ErrNotFound)
	_, err = s.Set(ctx, "top/dir/k/deeper", []byte("v"), metadata.Absent)
	require.ErrorIs(t, err, metadata.ErrNested)
	_, err = s.Announce(ctx, "top/dir/k/deeper", []byte("v"), metadata.Absent)
	require.ErrorIs(t, err, metadata.ErrNested)

	require.NoError(t, s.Delete(ctx, "top/dir/k", v))
	names, err := s.List(ctx, "top")
	require.NoError(t, err)
	require.Empty(t, names)
	_, err = s.Set(ctx, "top/dir", []byte("v"), metadata.Absent)
	require.NoError(t, err)
}

func sizes(t *testing.T, tree Tree) {
	ctx, s := t.Context(), session(t, tree)
	most := bytes.Repeat([]byte("x"), metadata.ValueBytesMax)
	v, err := s.Set(ctx, "k", most, metadata.Absent)
	require.NoError(t, err)
	value, _, err := s.Get(ctx, "k")
	require.NoError(t, err)
	require.True(t, bytes.Equal(most, value))
	for _, wrong := range [][]byte{nil, append(most, 'x')} {
		_, err = s.Set(ctx, "k", wrong, v)
		require.ErrorIs(t, err, metadata.ErrValue)
		_, err = s.Announce(ctx, "live", wrong, metadata.Absent)
		require.ErrorIs(t, err, metadata.ErrValue)
	}
}

// watchValuesBelow: who watches a parent hears of new values below it, such as the new
// address of a storage.
func watchValuesBelow(t *testing.T, tree Tree) {
	ctx, s, other := t.Context(), session(t, tree), session(t, tree)
	v, err := s.Set(ctx, "dir/child", []byte("old"), metadata.Absent)
	require.NoError(t, err)
	signals, err := s.Watch(ctx, "dir")
	require.NoError(t, err)
	for quiet := false; !quiet; { // signals may come without a change
		select {
		case <-signals:
		case <-time.After(100 * time.Millisecond):
			quiet = true
		}
	}
	for _, value := range []string{"new", "newer"} {
		v, err = other.Set(ctx, "dir/child", []byte(value), v)
		require.NoError(t, err)
		until(t, signals, "a value below the key", func() bool {
			got, _, err := s.Get(ctx, "dir/child")
			return err == nil && string(got) == value
		})
	}
}
