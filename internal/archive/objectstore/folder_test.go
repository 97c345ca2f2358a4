package objectstore

import (
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestFolderKeepsWhatExists(t *testing.T) {
	t.Parallel()
	s := Folder(filepath.Join(t.TempDir(), "not", "there"))
	_, err := s.Get(t.Context(), "a/b")
	require.ErrorIs(t, err, fs.ErrNotExist)
	require.NoError(t, s.Create(t.Context(), "a/b", []byte("first")))
	require.ErrorIs(t, s.Create(t.Context(), "a/b", []byte("second")), fs.ErrExist)
	got, err := s.Get(t.Context(), "a/b")
	require.NoError(t, err)
	require.Equal(t, "first", string(got))
	require.NoError(t, s.Replace(t.Context(), "a/b", []byte("third")))
	got, err = s.Get(t.Context(), "a/b")
	require.NoError(t, err)
	require.Equal(t, "third", string(got))
}

func TestFolderRemovesOnlyItsOwnOldPartialFiles(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	partials := filepath.Join(dir, partialDir)
	require.NoError(t, os.Mkdir(partials, 0o700))
	for name, age := range map[string]time.Duration{"waltz-old": time.Hour, "waltz-new": 0, "notes": time.Hour} {
		require.NoError(t, os.WriteFile(filepath.Join(partials, name), nil, 0o600))
		require.NoError(t, os.Chtimes(filepath.Join(partials, name), time.Time{}, time.Now().Add(-age)))
	}
	require.NoError(t, Folder(dir).Create(t.Context(), "a", nil))
	left, err := fs.Glob(os.DirFS(partials), "*")
	require.NoError(t, err)
	require.Equal(t, []string{"notes", "waltz-new"}, left)
}
