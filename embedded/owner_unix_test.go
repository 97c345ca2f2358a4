//go:build unix

package embedded

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestRootDoesNotOpenAFolderThatAnotherUserShares(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	require.NoError(t, checkOwner(dir, 0), "the folder was never shared")
	private := filepath.Join(dir, socketDir)
	require.NoError(t, os.Mkdir(private, 0o700))
	owner := os.Geteuid()
	if owner == 0 {
		owner = 1234
		require.NoError(t, os.Chown(private, owner, owner))
		_, err := Open(t.Context(), Options{Dir: dir})
		require.ErrorContains(t, err, "sudo -u '#1234'")
		require.NoFileExists(t, filepath.Join(dir, lockName))
	}
	require.NoError(t, checkOwner(dir, owner))
	require.ErrorContains(t, checkOwner(dir, 0), "run this as that user")
}
