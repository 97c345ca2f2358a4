package host

import (
	"log/slog"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/base/vfs"
)

// The bytes of format 1 never change. A damaged file is not believed.
func TestPeersFile(t *testing.T) {
	const frozen = `{"format_version":1,"name":"s1","storages":{"s1":"a:1","s2":"b:1"},"members":{"3":["s1","s2"]}}` + "\xa7\x22\xb5\x14"
	fsys, quiet := vfs.NewMem(), slog.New(slog.DiscardHandler)
	p := loadPeers(fsys, "/", quiet)
	p.setStorages("s1", map[string]string{"s1": "a:1", "s2": "b:1"})
	p.setMembers(3, []string{"s1", "s2"})
	p.close()
	written, err := fsys.Bytes("/peers")
	require.NoError(t, err)
	require.Equal(t, frozen, string(written))
	require.Equal(t, p.known, loadPeers(fsys.CrashClone(1), "/", quiet).known)

	require.NoError(t, fsys.Flip("/peers", 30, 1))
	require.Empty(t, loadPeers(fsys, "/", quiet).known.Storages)
}
