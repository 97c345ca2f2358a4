package objectstore

import (
	"os"
	"path/filepath"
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
