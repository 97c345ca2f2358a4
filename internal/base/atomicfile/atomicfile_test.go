package atomicfile

import (
	"io/fs"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/base/vfs"
)

func content(t *testing.T, m *vfs.Mem) string {
	b, err := m.Bytes("/f")
	require.NoError(t, err)
	return string(b)
}

func TestCrashLeavesAWholeFileAndKeepsAFinishedWrite(t *testing.T) {
	m := vfs.NewMem()
	require.NoError(t, Write(m, "/f", []byte("old")))
	crashesLeave := func(allowed ...string) {
		for seed := range uint64(50) {
			require.Contains(t, allowed, content(t, m.CrashClone(seed)))
		}
	}
	m.SetSyncHook(func(vfs.Op, string) { crashesLeave("old", "new") })
	require.NoError(t, Write(m, "/f", []byte("new")))
	crashesLeave("new")
}

func TestErrorNamesItsStepAndLeavesNoTemporaryFile(t *testing.T) {
	for op, step := range map[vfs.Op]Step{vfs.OpWrite: Fill, vfs.OpSync: SyncFile, vfs.OpRename: Rename, vfs.OpSyncDir: SyncFolder} {
		m := vfs.NewMem()
		require.NoError(t, Write(m, "/f", []byte("old")))
		m.Inject(vfs.Rule{Op: op, Err: syscall.EIO})
		err := Write(m, "/f", []byte("new"))
		require.ErrorIs(t, err, syscall.EIO)
		require.Equal(t, step, FailedAt(err))
		require.Equal(t, step == SyncFolder, content(t, m) == "new", op)
		require.Zero(t, m.OpenFiles())
		_, err = m.Stat("/f" + Suffix)
		require.ErrorIs(t, err, fs.ErrNotExist)
	}
}
