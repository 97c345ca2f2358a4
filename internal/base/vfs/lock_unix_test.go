//go:build unix

package vfs

import (
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

// A child process that is being started has a copy of every descriptor until it calls exec.
func TestCloseUnlocksWhileACopyOfTheDescriptorIsOpen(t *testing.T) {
	path := filepath.Join(t.TempDir(), "lock")
	for _, fs := range []FS{OS{}, ReadOnly(OS{})} {
		held, err := fs.Lock(path)
		require.NoError(t, err)
		copied, err := syscall.Dup(int(held.(interface{ Fd() uintptr }).Fd()))
		require.NoError(t, err)
		require.NoError(t, held.Close())

		again, err := OS{}.Lock(path)
		require.NoError(t, err)
		require.NoError(t, again.Close())
		require.NoError(t, syscall.Close(copied))
	}
}
