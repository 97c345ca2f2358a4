package embedded_test

import (
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/internal/base/vfs"
	"github.com/waltz-log/waltz/waltz"
)

// TestDamagedRangeIsRefused: damaged transactions are never served. Reading them
// fails at once and for good, and does not wait for the disk to get better.
// Everything else works.
func TestDamagedRangeIsRefused(t *testing.T) {
	const segment = "/log/storage/partitions/000000/00000000000000000000.seg"
	mem := vfs.NewMem()
	o := small(embedded.Options{FS: mem})
	o.Server.CacheBytesMax = 1 // so that feeds read from the disk
	client := dial(t, open(t, o), waltz.Options{})
	last := waltz.None
	for size := int64(0); size < 32<<10; {
		var err error
		last, err = client.Append(t.Context(), 0, waltz.Transaction{Data: make([]byte, 1000)})
		require.NoError(t, err)
		if info, err := mem.Stat(segment); err == nil {
			size = info.Size()
		}
	}
	require.NoError(t, mem.Flip(segment, 5000, 1))

	served := waltz.None
	var failed error
	for tx, err := range client.Read(t.Context(), 0, 0, last) {
		if failed = err; err == nil {
			served = tx.ID
		}
	}
	require.ErrorIs(t, failed, waltz.ErrCorrupt)
	require.Less(t, served, waltz.ID(5))
	_, failed = client.Fetch(t.Context(), 0, []waltz.ID{4})
	require.ErrorIs(t, failed, waltz.ErrCorrupt)

	feed, err := client.Subscribe(t.Context(), waltz.SubscribeOptions{})
	require.NoError(t, err)
	for failed = nil; failed == nil; {
		_, failed = feed.Next(t.Context(), 1)
	}
	require.ErrorIs(t, failed, waltz.ErrCorrupt)
	require.NoError(t, feed.Close())

	for _, err := range client.Read(t.Context(), 0, 20, last) {
		require.NoError(t, err)
	}
	_, err = client.Append(t.Context(), 0, waltz.Transaction{Unseen: last + 1})
	require.NoError(t, err)
}

// A disk that was away for a while has lost nothing. After a restart, the log serves the
// transactions that it took for damaged. Those that are really damaged stay refused.
func TestDiskWorksAgain(t *testing.T) {
	o := tail(t)
	mem := o.FS.(*vfs.Mem)
	damage(t, mem, "/log/storage/partitions/000000", 0, 4)
	w := open(t, o)
	client := dial(t, w, waltz.Options{})
	fetch := func(p waltz.Partition) error {
		_, err := client.Fetch(t.Context(), p, []waltz.ID{4})
		return err
	}
	require.ErrorIs(t, fetch(0), waltz.ErrCorrupt)
	require.NoError(t, fetch(1))
	mem.Inject(vfs.Rule{Op: vfs.OpRead, Match: "*.seg", Err: syscall.EIO})
	require.ErrorIs(t, fetch(1), waltz.ErrCorrupt)
	mem.ClearRules()
	require.NoError(t, client.Close())
	require.NoError(t, w.Close(t.Context()))

	client = dial(t, open(t, o), waltz.Options{})
	require.ErrorIs(t, fetch(0), waltz.ErrCorrupt)
	require.NoError(t, fetch(1))
}
