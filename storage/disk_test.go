package storage_test

import (
	"context"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"log/slog"
	"path"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/base/vfs"
	"github.com/waltz-log/waltz/internal/core/session"
	"github.com/waltz-log/waltz/storage"
)

// A failed sync ends the storage. All waiting calls get an error, new calls are refused,
// and the sync is never repeated.
func TestFailedFsyncIsFinal(t *testing.T) {
	for _, c := range []struct {
		name string
		rule vfs.Rule
	}{
		{"journal group", vfs.Rule{Op: vfs.OpDatasync, Match: "*.journal", Times: 1, Err: syscall.EIO}},
		{"journal group for want of space", vfs.Rule{Op: vfs.OpDatasync, Match: "*.journal", Times: 1, Err: syscall.ENOSPC}},
		{"journal write", vfs.Rule{Op: vfs.OpWrite, Match: "*.journal", Times: 1, Err: syscall.EIO}},
		{"segment", vfs.Rule{Op: vfs.OpDatasync, Match: "*.seg", Times: 1, Err: syscall.EIO}},
		{"index", vfs.Rule{Op: vfs.OpDatasync, Match: "*.idx", Times: 1, Err: syscall.EIO}},
		{"prepared journal file", vfs.Rule{Op: vfs.OpSync, Match: "fill.tmp", Times: 1, Err: syscall.EIO}},
	} {
		t.Run(c.name, func(t *testing.T) {
			fsys := vfs.NewMem()
			s := open(t, small(fsys))
			m := join(t, s, 0, 1)
			acknowledged := m.append(3, 200)
			fsys.Inject(c.rule)
			for s.Err() == nil {
				f := m.frame(4, 1000)
				if err := m.try(f); err != nil {
					require.ErrorIs(t, err, storage.ErrFailed)
					break
				}
				acknowledged = append(acknowledged, f...)
				m.last, m.stamp = m.last+4, m.session
			}
			<-s.Done()
			require.ErrorIs(t, s.Err(), storage.ErrFailed)
			require.ErrorIs(t, s.Err(), c.rule.Err)
			require.ErrorIs(t, m.try(m.frame(1, 1)), storage.ErrFailed)
			_, err := s.Open(context.Background(), session.Open{Session: 9})
			require.ErrorIs(t, err, storage.ErrFailed)
			fsys.SetSyncHook(func(op vfs.Op, name string) {
				if again, _ := path.Match(c.rule.Match, path.Base(name)); again {
					t.Errorf("%s of %s after it failed", op, name)
				}
			})
			require.ErrorIs(t, s.Close(), storage.ErrFailed)
			fsys.SetSyncHook(nil)

			fsys.ClearRules()
			s = open(t, small(fsys.CrashClone(3)))
			require.Empty(t, s.Damage())
			require.Equal(t, acknowledged, readAll(t, s, 0, 1<<20)[:len(acknowledged)])
			require.NoError(t, s.Close())
		})
	}
}

// After a failed sync, the bytes are still in the page cache. A sync by the next process
// succeeds without writing them. Everything that this process answers must be on the disk
// all the same (I1, I2).
func TestFailedSyncIsNotTrustedAfterARestart(t *testing.T) {
	fsys := vfs.NewMem()
	s := open(t, small(fsys))
	m := join(t, s, 0, 1)
	m.append(3, 200)
	fsys.Inject(vfs.Rule{Op: vfs.OpDatasync, Match: "*.journal", Times: 1, Err: syscall.EIO})
	require.ErrorIs(t, m.try(m.frame(4, 1000)), storage.ErrFailed)
	require.ErrorIs(t, s.Close(), storage.ErrFailed)

	fsys = fsys.Clone() // a new process with the same page cache
	s = open(t, small(fsys))
	promised, err := s.State(0)
	require.NoError(t, err)
	require.Equal(t, txn.ID(6), promised.Last, "it can be read")
	log := readAll(t, s, 0, 1<<20)
	for seed := range uint64(20) {
		after := open(t, small(fsys.CrashClone(seed)))
		require.Empty(t, after.Damage())
		require.Equal(t, log, readAll(t, after, 0, 1<<20))
		require.NoError(t, after.Close())
	}
	require.NoError(t, s.Close())
}

// On a full disk, appends are refused and nothing is lost. When there is room, writing
// continues by itself.
func TestFullDisk(t *testing.T) {
	fsys := vfs.NewMem()
	o := small(fsys)
	o.BacklogBytes = 64 << 10
	s := open(t, o)
	m := join(t, s, 0, 1)
	acknowledged := m.append(3, 200)
	fsys.SetSpace(fsys.Used())
	full := func() bool {
		f := m.frame(4, 1000)
		ctx, cancel := context.WithTimeout(context.Background(), 20*time.Millisecond)
		defer cancel()
		answer := make(chan error, 1)
		err := s.Append(ctx, m.message(f), func(_ session.Appended, err error) { answer <- err })
		switch {
		case err == nil:
			acknowledged = append(acknowledged, f...)
			m.last, m.stamp = m.last+4, m.session
			select {
			case err := <-answer:
				require.NoError(t, err)
			case <-ctx.Done(): // it waits in the queue, and is answered when there is room
			}
		case errors.Is(err, storage.ErrFull):
			require.ErrorIs(t, err, syscall.ENOSPC)
			return true
		default:
			require.ErrorIs(t, err, context.DeadlineExceeded)
		}
		return false
	}
	require.Eventually(t, full, time.Minute, time.Nanosecond)
	require.True(t, s.Stats().Full)
	require.NoError(t, s.Err())

	fsys.SetSpace(-1)
	require.Eventually(t, func() bool { return m.try(m.frame(1, 10)) == nil }, time.Minute, time.Millisecond)
	acknowledged = append(acknowledged, m.frame(1, 10)...)
	require.Equal(t, acknowledged, readAll(t, s, 0, 1<<20))
	require.Eventually(t, func() bool { return !s.Stats().Full }, time.Minute, time.Millisecond)
	require.NoError(t, s.Close())
	s = open(t, o)
	require.Equal(t, acknowledged, readAll(t, s, 0, 1<<20))
	require.NoError(t, s.Close())
}

// roomLines counts how often a log says that a full disk has room again.
type roomLines struct{ n *atomic.Int32 }

func (roomLines) Enabled(context.Context, slog.Level) bool { return true }
func (h roomLines) WithAttrs([]slog.Attr) slog.Handler     { return h }
func (h roomLines) WithGroup(string) slog.Handler          { return h }
func (h roomLines) Handle(_ context.Context, r slog.Record) error {
	if strings.Contains(r.Message, "has room again") {
		h.n.Add(1)
	}
	return nil
}

// While the journal can't be written, the storage must report a full disk. It may report
// that there is room again only after a write has succeeded.
func TestFullJournalIsNotSaidToHaveRoom(t *testing.T) {
	fsys := vfs.NewMem()
	var room atomic.Int32
	o := small(fsys)
	o.Logger = slog.New(roomLines{&room})
	s := open(t, o)
	m := join(t, s, 0, 1)
	fsys.Inject(vfs.Rule{Op: vfs.OpWrite, Match: "*.journal", Err: syscall.ENOSPC})
	before, answer := fsys.Count(vfs.OpWrite), make(chan error, 1)
	require.NoError(t, s.Append(t.Context(), m.message(m.frame(1, 10)), func(_ session.Appended, err error) { answer <- err }))
	require.Eventually(t, func() bool { return fsys.Count(vfs.OpWrite) > before+20 }, time.Minute, time.Millisecond)
	require.True(t, s.Stats().Full)
	require.Zero(t, room.Load())
	fsys.ClearRules()
	require.NoError(t, <-answer)
	require.False(t, s.Stats().Full)
	require.NoError(t, s.Close())
	require.EqualValues(t, 1, room.Load())
}

// An idle replica keeps no file open. After the last append, its files are closed by the
// second checkpoint.
func TestIdleReplicasKeepNoFilesOpen(t *testing.T) {
	const replicas = 50
	fsys := vfs.NewMem()
	o := small(fsys)
	o.OpenFilesMax = 4
	o.SegmentBytes = 1 << 30 // the busy replica would keep each full segment open until a checkpoint
	s := open(t, o)
	for p := range txn.Partition(replicas) {
		join(t, s, p, 1).append(1, 100)
	}
	busy := join(t, s, 0, 2)
	for enough := s.Stats().Checkpoints + 3; s.Stats().Checkpoints < enough; {
		busy.append(1, 2000)
	}
	require.Less(t, fsys.OpenFiles(), replicas/2)
	require.NoError(t, s.Close())
	require.Zero(t, fsys.OpenFiles())
	s = open(t, o)
	require.Less(t, fsys.OpenFiles(), replicas/2)
	require.NoError(t, s.Close())
}

// Too many open files are not a failure of the disk. The storage waits until there are
// fewer, and loses nothing.
func TestTooManyOpenFiles(t *testing.T) {
	for _, op := range []vfs.Op{vfs.OpOpen, vfs.OpCreate, vfs.OpSyncDir} {
		t.Run(string(op), func(t *testing.T) {
			fsys := vfs.NewMem()
			s := open(t, small(fsys))
			m := join(t, s, 0, 1)
			want := m.append(3, 200)
			const fails = 20
			before := fsys.Count(op)
			fsys.Inject(vfs.Rule{Op: op, Times: fails, Err: syscall.EMFILE})
			for fsys.Count(op) < before+fails+5 {
				require.NoError(t, s.Err())
				f := m.frame(4, 1000)
				if err := m.try(f); err != nil {
					require.ErrorIs(t, err, storage.ErrFull)
					require.ErrorContains(t, err, "too many open files")
					continue
				}
				want = append(want, f...)
				m.last, m.stamp = m.last+4, m.session
			}
			require.Equal(t, want, readAll(t, s, 0, 1<<20))
			require.NoError(t, s.Close())
			s = open(t, small(fsys))
			require.Empty(t, s.Damage())
			require.Equal(t, want, readAll(t, s, 0, 1<<20))
			require.NoError(t, s.Close())
		})
	}
}

// A disk has errors while a new storage looks for the mark of what was synced. There is none, so there
// is nothing to remove.
func TestNewStorageOnABadDisk(t *testing.T) {
	fsys := vfs.NewMem()
	fsys.Inject(vfs.Rule{Op: vfs.OpOpen, Match: "synced", Skip: 1, Times: 3, Err: syscall.EIO})
	s := open(t, small(fsys))
	join(t, s, 0, 1).append(1, 10)
	require.NoError(t, s.Close())
}

// A storage on a full disk can be closed, and loses nothing.
func TestCloseOnFullDisk(t *testing.T) {
	fsys := vfs.NewMem()
	o := small(fsys)
	s := open(t, o)
	m := join(t, s, 0, 1)
	acknowledged := m.append(3, 200)
	fsys.SetSpace(fsys.Used())
	for {
		f := m.frame(1, 1000)
		ctx, cancel := context.WithTimeout(context.Background(), 20*time.Millisecond)
		answer := make(chan error, 1)
		err := s.Append(ctx, m.message(f), func(_ session.Appended, err error) { answer <- err })
		if err == nil {
			select {
			case err = <-answer:
			case <-ctx.Done():
				err = ctx.Err()
			}
		}
		cancel()
		if err != nil {
			break
		}
		acknowledged = append(acknowledged, f...)
		m.last, m.stamp = m.last+1, m.session
	}
	require.NoError(t, s.Close())
	fsys.SetSpace(-1)
	s = open(t, o)
	require.Equal(t, acknowledged, readAll(t, s, 0, 1<<20)[:len(acknowledged)])
	require.NoError(t, s.Close())
}

func TestOpenOnFullDisk(t *testing.T) {
	fsys := vfs.NewMem()
	fsys.SetSpace(10 << 10)
	_, err := storage.Open(context.Background(), small(fsys))
	require.ErrorIs(t, err, storage.ErrFull)
	fsys.SetSpace(-1)
	require.NoError(t, open(t, small(fsys)).Close())
}

func TestFolderRefusals(t *testing.T) {
	fsys := vfs.NewMem()
	s := open(t, small(fsys))
	_, err := storage.Open(context.Background(), small(fsys))
	require.ErrorIs(t, err, storage.ErrLocked)
	require.ErrorContains(t, err, "in use")
	join(t, s, 0, 1).append(30, 500)
	// Without a next journal file, Close leaves the records in the journal, and no start reads the segment.
	require.Eventually(t, func() bool { return s.Stats().Journal.PreparedAhead }, time.Minute, time.Millisecond)
	require.NoError(t, s.Close())

	other := small(fsys)
	other.ClusterKey = "cluster-2"
	_, err = storage.Open(context.Background(), other)
	require.ErrorIs(t, err, storage.ErrOtherCluster)
	require.ErrorContains(t, err, "cluster-1")

	for _, name := range allFiles(t, fsys, dataDir) {
		newer := fsys.Clone()
		if !bumpFormat(t, newer, name) {
			continue
		}
		s, err := storage.Open(context.Background(), small(newer))
		if err == nil { // a segment is opened only when it is read
			_, err = s.Read(context.Background(), 0, 0, 0, 1)
			require.NoError(t, s.Close())
		}
		if !strings.HasSuffix(name, ".idx") {
			require.ErrorIs(t, err, storage.ErrNewerFormat, name)
		}
	}
}

// bumpFormat sets the format version of a file to the next one. It returns false if the
// file has no header.
func bumpFormat(t *testing.T, fsys *vfs.Mem, name string) bool {
	t.Helper()
	b, err := fsys.Bytes(name)
	require.NoError(t, err)
	size := 128
	if strings.HasSuffix(name, ".journal") {
		size = 4096
	}
	if len(b) < size || !strings.HasPrefix(string(b), "WALTZ") || path.Base(name) == "synced" || path.Base(name) == "fill.tmp" {
		return false
	}
	b = b[:size]
	binary.LittleEndian.PutUint32(b[8:], 3)
	binary.LittleEndian.PutUint32(b[12:], 0)
	binary.LittleEndian.PutUint32(b[12:], crc32.Checksum(b, crc32.MakeTable(crc32.Castagnoli)))
	f, err := fsys.Open(name)
	require.NoError(t, err)
	_, err = f.WriteAt(b, 0)
	require.NoError(t, err)
	require.NoError(t, f.Close())
	return true
}

// The queue has a limit. When it is reached, Append waits until its context ends.
func TestAppendWaitsForRoom(t *testing.T) { synctest.Test(t, testAppendWaitsForRoom) }

func testAppendWaitsForRoom(t *testing.T) {
	fsys := vfs.NewMem()
	o := small(fsys)
	o.QueueBytes = 64 << 10
	s := open(t, o)
	m := join(t, s, 0, 1)
	hold := make(chan struct{})
	var held atomic.Bool
	fsys.SetSyncHook(func(op vfs.Op, name string) {
		if op == vfs.OpDatasync && strings.HasSuffix(name, ".journal") {
			held.Store(true)
			<-hold
		}
	})
	answered := make(chan error, 100)
	given := 0
	for {
		ctx, cancel := context.WithTimeout(context.Background(), 50*time.Millisecond)
		f := m.frame(1, 8<<10)
		err := s.Append(ctx, m.message(f), func(_ session.Appended, err error) { answered <- err })
		cancel()
		if err != nil {
			require.ErrorIs(t, err, context.DeadlineExceeded)
			break
		}
		given++
		m.last, m.stamp = m.last+1, m.session
	}
	require.True(t, held.Load())
	require.Less(t, given, 24)
	require.Less(t, s.Stats().QueueBytes, 128<<10)
	for { // the queue may have room again, since a batch was taken from it
		err := s.TryAppend(m.message(m.frame(1, 8<<10)), func(_ session.Appended, err error) { answered <- err })
		if err != nil {
			require.ErrorIs(t, err, session.ErrBusy)
			break
		}
		given++
		m.last, m.stamp = m.last+1, m.session
	}
	require.Less(t, given, 24)
	close(hold)
	for range given {
		require.NoError(t, <-answered)
	}
	fsys.SetSyncHook(nil)
	m.append(1, 10)
	require.NoError(t, s.Close())
}

// A call that waits for room continues when the queue begins to be written. It does not
// have to wait for the sync.
func TestRoomComesWithTheNextGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fsys := vfs.NewMem()
		o := small(fsys)
		o.QueueBytes = 64 << 10
		s := open(t, o)
		m := join(t, s, 0, 1)
		syncing, goOn := make(chan struct{}), make(chan struct{})
		fsys.SetSyncHook(func(op vfs.Op, name string) {
			if op == vfs.OpDatasync && strings.HasSuffix(name, ".journal") {
				syncing <- struct{}{}
				<-goOn
			}
		})
		add := func(size int, done func()) {
			require.NoError(t, s.Append(t.Context(), m.message(m.frame(1, size)), func(session.Appended, error) { done() }))
			m.last, m.stamp = m.last+1, m.session
		}
		add(10, synctest.Wait) // its answer waits until the third append has found no room again
		<-syncing
		add(70<<10, func() {}) // fills the queue
		admitted := false
		go func() {
			add(10, func() {})
			admitted = true
		}()
		synctest.Wait()
		require.False(t, admitted)
		goOn <- struct{}{}
		<-syncing // the second append is being synced
		synctest.Wait()
		require.True(t, admitted)
		fsys.SetSyncHook(nil)
		close(goOn)
		require.NoError(t, s.Close())
	})
}

// Records that a truncation has removed no longer count in the backlog.
func TestTruncatedRecordsDoNotFillTheBacklog(t *testing.T) {
	o := small(vfs.NewMem())
	o.FlushBytes, o.BacklogBytes = 64<<10, 64<<10
	s := open(t, o)
	defer func() { require.NoError(t, s.Close()) }()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	for number := txn.SessionID(1); number < 60; number += 2 {
		m := join(t, s, 0, number)
		for range 4 {
			m.append(1, 3000)
			m.commit = txn.None
		}
		pr, err := s.Open(ctx, session.Open{Session: number + 1})
		require.NoError(t, err)
		require.NoError(t, s.Truncate(ctx, session.Truncate{Session: number + 1, Replica: pr.Replica, Last: txn.None}))
	}
	require.Less(t, s.Stats().BacklogBytes, o.BacklogBytes/2)
}

// Groups from an earlier use of a journal file are never replayed, even if they begin
// exactly where the last new group ends.
func TestRecycledTailsAreNotReplayed(t *testing.T) {
	fsys := vfs.NewMem()
	o := small(fsys)
	o.JournalFileBytes = 32 << 10
	s := open(t, o)
	m := join(t, s, 0, 1)
	want := m.append(1, 100)
	for s.Stats().Journal.FilesRecycled < 3 {
		want = append(want, m.append(2, 700)...)
	}
	for range 20 { // kill the storage after each group of a recycled file
		want = append(want, m.append(1, 20)...)
		left := open(t, small(fsys.Clone()))
		require.Empty(t, left.Damage())
		require.Equal(t, want, readAll(t, left, 0, 1<<20))
		require.NoError(t, left.Close())
	}
	require.NoError(t, s.Close())
}

// After the process was killed, damage in the last group must not be taken for a torn
// write.
func TestDamagedLastGroupIsNotCut(t *testing.T) {
	fsys := vfs.NewMem()
	s := open(t, small(fsys))
	m := join(t, s, 0, 1)
	want := m.append(3, 200)
	left := fsys.Clone()
	require.NoError(t, s.Close())
	mark, err := left.Bytes(path.Join(dataDir, "journal", "synced"))
	require.NoError(t, err)
	file, end := binary.LittleEndian.Uint64(mark[8:]), binary.LittleEndian.Uint64(mark[16:])
	require.EqualValues(t, 1, file)
	require.NoError(t, left.Flip(path.Join(dataDir, "journal", "0000000000000001.journal"), int64(end)-4096+200, 1))

	s = open(t, small(left))
	require.NotEmpty(t, s.Damage())
	_, err = s.Read(context.Background(), 0, 0, 2, 1<<20)
	var damaged *storage.DamagedError
	require.ErrorAs(t, err, &damaged)
	require.Equal(t, txn.ID(0), damaged.First)
	require.Equal(t, txn.ID(2), damaged.Last)
	require.Contains(t, damaged.File, "0000000000000001.journal")
	_, err = s.Open(context.Background(), session.Open{Partition: 0, Session: 2})
	require.ErrorAs(t, err, &damaged, "a damaged replica promises nothing")
	other := join(t, s, 1, 1)
	other.append(3, 100) // other partitions still work
	require.NoError(t, s.Close())

	s = open(t, small(left)) // the damage is still known
	_, err = s.Read(context.Background(), 0, 0, 2, 1<<20)
	require.ErrorAs(t, err, &damaged)
	require.NoError(t, s.Close())
	_ = want
}

// A group that is larger than a journal file needs more room on the disk. However often the storage
// tries to write it, it must begin only one new file, and go on when there is room.
func TestLargeGroupOnFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fsys := vfs.NewMem()
		o := small(fsys)
		o.JournalFileBytes, o.JournalFilesMax = 32<<10, 2
		s := open(t, o)
		defer s.Close()
		m := join(t, s, 0, 1)
		synctest.Wait()
		before := s.Stats()
		fsys.SetSpace(fsys.Used() + 4*o.JournalFileBytes)
		f := m.frame(1, 512<<10)
		done := make(chan error, 1)
		go func() { done <- m.try(f) }()
		time.Sleep(100 * o.RetryInterval)
		require.Empty(t, done)
		require.Equal(t, before.Journal.Rolls+1, s.Stats().Journal.Rolls)
		require.Greater(t, s.Stats().Checkpoints, before.Checkpoints, "old files are freed meanwhile")
		fsys.SetSpace(-1)
		require.NoError(t, <-done)
		require.Equal(t, f, readAll(t, s, 0, 1<<20))
	})
}

// Appends wait for the disk behind everything that a checkpoint syncs at the same time.
func TestLargeSegmentsAreSyncedAlone(t *testing.T) {
	for bytes, want := range map[int]int{100: 4, 1 << 20: 1} {
		synctest.Test(t, func(t *testing.T) {
			fsys := vfs.NewMem()
			o := small(fsys)
			o.JournalFileBytes, o.SegmentBytes = 8<<20, 8<<20
			s := open(t, o)
			for p := range txn.Partition(4) {
				join(t, s, p, 1).append(1, bytes)
			}
			var syncs atomic.Int32
			hold, closed := make(chan struct{}), make(chan error)
			fsys.SetSyncHook(func(_ vfs.Op, name string) {
				if strings.HasSuffix(name, ".seg") {
					syncs.Add(1)
					<-hold
				}
			})
			go func() { closed <- s.Close() }() // it makes a checkpoint
			synctest.Wait()
			atOnce := syncs.Load()
			close(hold)
			require.NoError(t, <-closed)
			require.EqualValues(t, want, atOnce, "segments of %d bytes", bytes)
			require.EqualValues(t, 4, syncs.Load())
		})
	}
}
