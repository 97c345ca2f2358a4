package segment

import (
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/base/vfs"
	"github.com/waltz-log/waltz/storage/internal/damage"
	"github.com/waltz-log/waltz/storage/internal/header"
)

// TestCutRemovesSegmentsThatNeverFilled begins a segment on a full disk, and truncates
// the log before there is room. The empty segment must be removed. Otherwise the log
// could grow past its name in the segment before, and the next Open would look for these
// records in the empty segment.
func TestCutRemovesSegmentsThatNeverFilled(t *testing.T) {
	for _, room := range []int64{0, 200, 400} { // room for nothing, one header, two headers
		b := newBundle(t, vfs.NewMem(), 1<<20)
		require.NoError(t, b.l.Cut(txn.None))
		require.NoError(t, b.l.Append(frame(0, 10, 500)))
		require.NoError(t, b.l.Flush())
		b.l.c.Bytes = 4096 // the last segment is full, so the next frame begins a new one
		b.fs.SetSpace(b.fs.Used() + room)
		err := b.l.Append(frame(10, 10, 500))
		if err == nil {
			err = b.l.Flush()
		}
		require.ErrorIs(t, err, syscall.ENOSPC)
		b.fs.SetSpace(-1)

		b.l.c.Bytes = 1 << 20
		require.NoError(t, b.l.Cut(5))
		want := append(frame(0, 6, 500), frame(6, 20, 500)...)
		require.NoError(t, b.l.Append(frame(6, 20, 500)))
		require.NoError(t, b.l.Flush())
		require.NoError(t, b.l.Sync())
		require.NoError(t, b.l.Close())

		again := newBundle(t, b.fs, 1<<20)
		require.NoError(t, again.l.Cut(25))
		require.Equal(t, string(want), string(again.readAll(t, 25, 4096)))
		require.NoError(t, again.l.Close())
	}
}

// TestCutSegmentsDoNotComeBack removes a segment and kills the process before the folder
// is synced. In the next process, the log grows past the name of this segment in the
// segment before. After the next Sync, a crash must not bring the removed segment back.
// It would have other records with the same IDs (I2).
func TestCutSegmentsDoNotComeBack(t *testing.T) {
	for seed := range uint64(20) {
		b := newBundle(t, vfs.NewMem(), 4096)
		require.NoError(t, b.l.Cut(txn.None))
		require.NoError(t, b.l.Append(frame(0, 5, 500)))
		require.NoError(t, b.l.Append(frame(5, 5, 500)))
		require.NoError(t, b.l.Flush())
		require.NoError(t, b.l.Sync())
		require.Len(t, b.l.Extents(), 2)
		require.NoError(t, b.l.Cut(1))
		killed := b.fs.Clone()
		require.NoError(t, b.l.Close())

		b = newBundle(t, killed, 1<<20)
		require.NoError(t, b.l.Cut(1))
		want := append(frame(0, 2, 500), frame(2, 10, 300)...)
		require.NoError(t, b.l.Append(frame(2, 10, 300)))
		require.NoError(t, b.l.Flush())
		require.NoError(t, b.l.Sync())
		crashed := killed.CrashClone(seed)
		require.NoError(t, b.l.Close())

		b = newBundle(t, crashed, 1<<20)
		require.NoError(t, b.l.Cut(11), "seed %d", seed)
		require.Equal(t, string(want), string(b.readAll(t, 11, 4096)))
		require.NoError(t, b.l.Close())
	}
}

// TestFailedSyncIsNotRetried checks that a failed sync is final, even if its cause is a
// full disk. This is also so when Cut closes a segment. Its bytes may be lost, and a
// second sync would not report that.
func TestFailedSyncIsNotRetried(t *testing.T) {
	for name, call := range map[string]func(*Log) error{
		"cut":  func(l *Log) error { return l.Cut(1) },
		"sync": func(l *Log) error { return l.Sync() },
	} {
		for _, rule := range []vfs.Rule{
			{Op: vfs.OpDatasync, Match: "*.seg", Err: syscall.ENOSPC},
			{Op: vfs.OpDatasync, Match: "*.idx", Err: syscall.ENOSPC},
		} {
			b := newBundle(t, vfs.NewMem(), 4096)
			require.NoError(t, b.l.Cut(txn.None))
			require.NoError(t, b.l.Append(frame(0, 5, 500)))
			require.NoError(t, b.l.Append(frame(5, 5, 500)))
			require.NoError(t, b.l.Flush())
			b.fs.Inject(rule)
			var failed *damage.SyncError
			require.ErrorAs(t, call(b.l), &failed, name)
			require.ErrorIs(t, failed, syscall.ENOSPC)
			require.NoError(t, b.l.Close(), "each file is closed once")
		}
	}
}

// TestReadErrorIsNoDamagedIndex checks that the index is not reported as damaged if the
// disk can't read records.
func TestReadErrorIsNoDamagedIndex(t *testing.T) {
	b := newBundle(t, vfs.NewMem(), 1<<20)
	require.NoError(t, b.l.Cut(txn.None))
	require.NoError(t, b.l.Append(frame(0, 50, 500)))
	require.NoError(t, b.l.Flush())
	require.NoError(t, b.l.Close())
	b = newBundle(t, b.fs, 1<<20)
	b.fs.Inject(vfs.Rule{Op: vfs.OpRead, Match: "*.seg", Skip: 1, Err: syscall.EIO}) // not the header
	require.True(t, damage.Is(b.l.Cut(40)))
	b.fs.ClearRules()
	require.NoError(t, b.l.Cut(40))
	require.Empty(t, b.odd)
	require.NoError(t, b.l.Close())
}

// TestDamageIsNoFailureOfARebuild damages the index and a record of the active segment.
// The rebuild must not return an error, because that would stop the storage for all
// partitions.
func TestDamageIsNoFailureOfARebuild(t *testing.T) {
	b := filled(t)
	require.NoError(t, b.fs.Flip("/p/"+segmentName(40), header.Size+5*500+100, 4))
	require.NoError(t, b.fs.Flip("/p/"+indexName(40), 3, 1))
	b.l.c.Files.drop("/p/" + indexName(40))
	_, err := b.l.Read(58, 58, 1)
	require.True(t, damage.Is(err) || err == nil, "%v", err)
	require.NotEmpty(t, b.odd)
	require.NoError(t, b.l.Rebuild())
	require.NoError(t, b.l.Append(frame(60, 3, 430)))
	require.NoError(t, b.l.Flush())
	f, err := b.l.Read(60, 62, 1<<20)
	require.NoError(t, err)
	require.Equal(t, frame(60, 3, 430), f)
}
