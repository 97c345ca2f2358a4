//go:build unix

package sqlite

import (
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOnlyANewFileIsClosedToOtherUsers(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "view.db")
	requireMode := func(want fs.FileMode, statement string) {
		db, err := OpenDB(file)
		require.NoError(t, err)
		defer db.Close()
		_, err = db.ExecContext(t.Context(), statement)
		require.NoError(t, err)

		for _, suffix := range []string{"", "-wal", "-shm"} {
			info, err := os.Stat(file + suffix)
			require.NoError(t, err)
			require.Equal(t, want, info.Mode().Perm(), suffix)
		}
	}

	requireMode(0o600, "CREATE TABLE a (n)")
	require.NoError(t, os.Chmod(file, 0o640))
	requireMode(0o640, "CREATE TABLE b (n)")
}
