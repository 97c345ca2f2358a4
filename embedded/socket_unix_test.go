//go:build unix

package embedded

import (
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestASocketWithALongPathNeedsNoProcFolder(t *testing.T) {
	dir := filepath.Join(t.TempDir(), strings.Repeat("too long for a socket ", 5))
	require.NoError(t, os.MkdirAll(filepath.Join(dir, socketDir), 0o700))

	var used string
	listener, err := atSocket("darwin", dir, func(address string) (net.Listener, error) {
		used = address
		return new(net.ListenConfig).Listen(t.Context(), "unix", address)
	})
	require.NoError(t, err)
	defer listener.Close()
	conn, err := atSocket("darwin", dir, func(address string) (net.Conn, error) {
		return new(net.Dialer).DialContext(t.Context(), "unix", address)
	})

	require.NoError(t, err)
	require.NoError(t, conn.Close())
	require.FileExists(t, filepath.Join(dir, socketDir, socketName))
	require.NoDirExists(t, filepath.Dir(filepath.Dir(used)), "the temporary link is removed")
}
