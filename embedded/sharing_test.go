package embedded_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/waltz"
)

func TestASharedFolderPassesFromOneClientToTheNext(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), strings.Repeat("too long for a socket ", 5))
	dial := func(sharing embedded.Sharing) (*waltz.Client, error) {
		o := embedded.Options{Sharing: sharing}
		o.Storage.JournalFileBytes = 16 << 20
		return waltz.Dial(t.Context(), "file://"+dir, waltz.Options{Schemes: []waltz.Scheme{embedded.NewScheme(o)}})
	}
	next := waltz.ID(0)
	appendWith := func(c *waltz.Client) {
		id, err := c.Append(t.Context(), 0, waltz.Transaction{Data: []byte("x")})
		require.NoError(t, err)
		require.Equal(t, next, id)
		next++
	}
	var clients []*waltz.Client
	for _, sharing := range []embedded.Sharing{embedded.Shared, embedded.Shared, embedded.Guest} {
		c, err := dial(sharing)
		require.NoError(t, err)
		defer c.Close()
		appendWith(c)
		clients = append(clients, c)
	}
	_, err := dial(embedded.Exclusive)
	require.ErrorAs(t, err, new(*embedded.LockedError))
	private, err := os.Stat(filepath.Join(dir, "socket"))
	require.NoError(t, err)
	require.EqualValues(t, 0o700, private.Mode().Perm())

	require.NoError(t, clients[0].Close())
	appendWith(clients[1])
	appendWith(clients[2])
	require.NoError(t, clients[1].Close())
	require.False(t, embedded.IsShared(t.Context(), dir))

	alone, err := dial(embedded.Exclusive)
	require.NoError(t, err, "the guest has left the folder alone")
	defer alone.Close()
	appendWith(alone)
	_, err = dial(embedded.Guest)
	require.ErrorAs(t, err, new(*embedded.LockedError))
}
