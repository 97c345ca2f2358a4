package embedded_test

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/internal/base/vfs"
	"github.com/waltz-log/waltz/internal/core/session"
	"github.com/waltz-log/waltz/metadata/local"
	"github.com/waltz-log/waltz/proto/clientpb"
	"github.com/waltz-log/waltz/waltz"
)

var errDisk = errors.New("disk failed")

// A failed fsync ends the node for good. The application gets to know it. Close does
// not wait for appends that can't be committed any more.
func TestFailedSyncEndsTheNode(t *testing.T) {
	mem := vfs.NewMem()
	w, err := embedded.Open(t.Context(), small(embedded.Options{FS: mem}))
	require.NoError(t, err)
	client := dial(t, w, waltz.Options{})
	_, err = client.Append(t.Context(), 0, waltz.Transaction{Data: []byte("fine")})
	require.NoError(t, err)
	mem.Inject(vfs.Rule{Op: vfs.OpDatasync, Err: errDisk})
	ctx, cancel := context.WithCancel(t.Context())
	answered := make(chan error, 1)
	go func() {
		_, err := client.Append(ctx, 0, waltz.Transaction{Data: []byte("unknown")})
		answered <- err
	}()
	<-w.Done()
	require.ErrorIs(t, w.Err(), errDisk)
	cancel()
	var unknown *waltz.UnknownError
	require.ErrorAs(t, <-answered, &unknown)
	_ = w.Close(context.Background())
	require.ErrorIs(t, w.Err(), errDisk)

	mem.ClearRules()
	w = open(t, small(embedded.Options{FS: mem}))
	log := readAll(t, raw(t, w.Dial), 0)
	require.Equal(t, "fine", log[0])
}

// A failure is logged if only a client has the log, since nobody can ask Err for it.
func TestFailureBehindAClientIsLogged(t *testing.T) {
	mem, log := vfs.NewMem(), &lines{}
	scheme := embedded.NewScheme(small(embedded.Options{FS: mem, Logger: slog.New(slog.NewTextHandler(log, nil))}))
	w, err := scheme.Open(t.Context(), &url.URL{Scheme: "file", Path: "/log"})
	require.NoError(t, err)
	stream, err := raw(t, w.Dial).Append(t.Context())
	require.NoError(t, err)
	mem.Inject(vfs.Rule{Op: vfs.OpDatasync, Err: errDisk})
	require.NoError(t, stream.Send(&clientpb.AppendRequest{Transactions: []*clientpb.Transaction{{RequestIdLo: 1, ClientHighWaterMark: -1, SentHighWaterMark: -1}}}))
	require.Eventually(t, func() bool { return strings.Contains(log.String(), "embedded Waltz failed") }, 10*time.Second, time.Millisecond)
	require.ErrorIs(t, w.Close(), errDisk)
	require.Equal(t, 1, strings.Count(log.String(), errDisk.Error()), log.String())
}

// A storage that is not the one in the metadata is never served.
func TestRemovedStorageIsRefused(t *testing.T) {
	mem := vfs.NewMem()
	w := open(t, small(embedded.Options{FS: mem}))
	appendRaw(t, raw(t, w.Dial), 0, 3)
	require.NoError(t, w.Close(t.Context()))
	removeAll(t, mem, "/log/storage")
	_, err := embedded.Open(t.Context(), small(embedded.Options{FS: mem}))
	var lost *embedded.LostError
	require.ErrorAs(t, err, &lost)
	require.ErrorIs(t, err, session.ErrWiped)
}

// If the metadata was removed, Open must not create a new log with the old storage.
func TestRemovedMetadataIsRefused(t *testing.T) {
	mem := vfs.NewMem()
	w := open(t, small(embedded.Options{FS: mem}))
	appendRaw(t, raw(t, w.Dial), 0, 3)
	require.NoError(t, w.Close(t.Context()))
	removeAll(t, mem, "/log/metadata")
	_, err := embedded.Open(t.Context(), small(embedded.Options{FS: mem}))
	var missing *embedded.NoMetadataError
	require.ErrorAs(t, err, &missing)
	require.ErrorContains(t, err, "/log/metadata is missing")
	_, err = mem.Stat("/log/metadata")
	require.ErrorIs(t, err, fs.ErrNotExist, "nothing was written")
}

// The metadata is from an older copy of the folder, and the storage is current. The
// storage has everything that was acknowledged, so it is served.
func TestOlderMetadataIsBroughtUpToDate(t *testing.T) {
	o := small(embedded.Options{})
	o.Dir = t.TempDir()
	file := filepath.Join(o.Dir, "metadata", local.FileName)
	w := open(t, o)
	appendRaw(t, raw(t, w.Dial), 0, 3)
	require.NoError(t, w.Close(t.Context()))
	older, err := os.ReadFile(file)
	require.NoError(t, err)
	for range 2 { // sessions that the copy does not know of
		w = open(t, o)
		appendRaw(t, raw(t, w.Dial), 0, 3)
		require.NoError(t, w.Close(t.Context()))
	}
	require.NoError(t, os.WriteFile(file, older, 0o600))
	for range 2 {
		w = open(t, o)
		require.Len(t, readAll(t, raw(t, w.Dial), 0), 9)
		require.NoError(t, w.Close(t.Context()))
	}
}

func removeAll(t *testing.T, fsys vfs.FS, name string) {
	t.Helper()
	info, err := fsys.Stat(name)
	require.NoError(t, err)
	if info.IsDir() {
		names, err := fsys.List(name)
		require.NoError(t, err)
		for _, n := range names {
			removeAll(t, fsys, name+"/"+n)
		}
	}
	require.NoError(t, fsys.Remove(name))
}
