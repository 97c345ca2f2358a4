package vfs

import (
	"path"
	"testing"

	"github.com/stretchr/testify/require"
)

// After a Sync, Datasync has nothing to do. An error of a write names the file.
func TestDirectFile(t *testing.T) {
	name := path.Join(t.TempDir(), "f")
	f, err := OS{}.Create(name)
	require.NoError(t, err)
	direct, can := Direct(f).(*directFile)
	if !can { // the file system takes no direct writes, so the file itself is used
		require.Equal(t, f, Direct(f))
		require.NoError(t, f.Close())
		return
	}
	require.True(t, IsDirect(direct))
	_, err = direct.WriteAt([]byte("some"), 0)
	require.NoError(t, err)
	require.NoError(t, direct.Sync())
	require.False(t, direct.cached.Load())
	require.NoError(t, direct.Close())
	_, err = direct.WriteAt(Aligned(Block)[:Block], 0)
	require.ErrorContains(t, err, name)
}

// A real file can be read past the page cache, even if it ends within a block.
func TestDiskWorks(t *testing.T) {
	for _, size := range []int{100, 3 * Block} {
		f, err := OS{}.Create(path.Join(t.TempDir(), "f"))
		require.NoError(t, err)
		_, err = f.WriteAt(make([]byte, size), 0)
		require.NoError(t, err)
		require.True(t, diskWorks(f), size)
		require.NoError(t, f.Close())
		require.False(t, diskWorks(f), size)
	}
}
