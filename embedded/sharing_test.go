package embedded_test

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/waltz"
)

// dialFolder returns a client that the end of the test closes. dir may end with parameters.
func dialFolder(t *testing.T, dir string, o embedded.Options) (*waltz.Client, error) {
	o.Storage.JournalFileBytes = 16 << 20
	c, err := waltz.Dial(t.Context(), "file://"+dir, waltz.Options{Schemes: []waltz.Scheme{embedded.NewScheme(o)}})
	if err == nil {
		t.Cleanup(func() { _ = c.Close() })
	}
	return c, err
}

func TestASharedFolderPassesFromOneClientToTheNext(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), strings.Repeat("too long for a socket ", 5))
	dial := func(sharing embedded.Sharing) (*waltz.Client, error) {
		return dialFolder(t, dir, embedded.Options{Sharing: sharing})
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
	appendWith(alone)
	require.False(t, embedded.IsShared(t.Context(), dir))
}

func TestACommandDoesNotKeepAServiceFromStarting(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	guest := embedded.Options{Sharing: embedded.Guest}
	shared := embedded.Options{Sharing: embedded.Shared}
	command, err := dialFolder(t, dir, guest)
	require.NoError(t, err)
	_, err = dialFolder(t, dir, guest)
	require.ErrorAs(t, err, new(*embedded.LockedError), "the folder was never shared")
	require.NoError(t, command.Close())
	service, err := dialFolder(t, dir, shared)
	require.NoError(t, err)
	require.NoError(t, service.Close())

	command, err = dialFolder(t, dir, guest)
	require.NoError(t, err)
	service, err = dialFolder(t, dir, shared)
	require.NoError(t, err)
	require.NoError(t, command.Close())
	_, err = service.Append(t.Context(), 0, waltz.Transaction{})
	require.NoError(t, err)
}

func TestMistakesInTheAddressOfAStandbyDoNotEndTheLog(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	logged := &lines{}
	o := embedded.Options{Sharing: embedded.Shared, Logger: slog.New(slog.NewTextHandler(logged, nil))}
	first, err := dialFolder(t, dir+"?partitions=2", o)
	require.NoError(t, err)
	_, err = dialFolder(t, dir+"?partitions=3", o)
	require.ErrorAs(t, err, new(*embedded.PartitionsError))

	second, err := dialFolder(t, dir+"?partitions=2&locks-max=1000&archive="+dir+"/inside", o)
	require.NoError(t, err)
	require.Contains(t, logged.String(), "a lower locks-max")
	require.NoError(t, first.Close())
	_, err = second.Append(t.Context(), 0, waltz.Transaction{})
	require.NoError(t, err)
	require.Contains(t, logged.String(), "correct its address")
}
