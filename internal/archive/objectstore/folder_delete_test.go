package objectstore

import (
	"os"
	"path/filepath"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
)

// Every listing would read the empty folders, and they keep their size on some file systems.
func TestFolderIsRemovedWithItsLastObject(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s := &folder{dir: dir}
	require.NoError(t, s.Create(t.Context(), "a/1", nil))

	pruned := false
	require.NoError(t, s.write(t.Context(), "a/2", nil, func(partial, path string) error {
		if !pruned {
			pruned = true
			require.NoError(t, s.Delete(t.Context(), "a/1"))
			require.NoDirExists(t, filepath.Join(dir, "a"))
		}
		return os.Link(partial, path)
	}))
	require.NoError(t, s.Delete(t.Context(), "a/1"))
	require.FileExists(t, filepath.Join(dir, "a/2"))
}

// A new folder would be in the way of the old one's return, or hidden below its disk.
func TestAWriteDoesNotCreateAVanishedFolderAgain(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "archive")
	writer := &folder{dir: dir}
	reader := &folder{dir: dir}
	require.NoError(t, writer.Create(t.Context(), "a/1", nil))
	_, err := reader.Get(t.Context(), "a/1")
	require.NoError(t, err)

	vanish := sync.OnceFunc(func() { require.NoError(t, os.Rename(dir, dir+".away")) })
	require.ErrorContains(t, writer.write(t.Context(), "a/2", nil, func(partial, path string) error {
		vanish()
		return os.Link(partial, path)
	}), "mount its disk")
	require.ErrorContains(t, reader.Replace(t.Context(), "b", nil), "mount its disk")
	require.NoDirExists(t, dir)

	require.NoError(t, os.Rename(dir+".away", dir))
	require.NoError(t, writer.Create(t.Context(), "a/2", nil))
}
