package storage_test

import (
	"errors"
	"log/slog"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/base/vfs"
	"github.com/waltz-log/waltz/internal/core/session"
	"github.com/waltz-log/waltz/storage"
)

// measured lets the storage write what it can, and look at its disk. It needs a bubble of synctest.
func measured() {
	time.Sleep(10 * time.Millisecond)
	synctest.Wait()
}

// fillUp appends until the storage refuses for good, and returns what it has acknowledged.
func (m *member) fillUp() (all record.Frame) {
	for refused := false; ; {
		f := m.frame(2, 1000)
		err := m.try(f)
		if err == nil {
			all, refused = append(all, f...), false
			m.last, m.stamp, m.commit = m.last+2, m.session, m.last+2
			continue
		}
		require.ErrorIs(m.t, err, storage.ErrFull)
		require.ErrorContains(m.t, err, "in reserve")
		if refused {
			return all
		}
		refused = true
		measured()
	}
}

type lines struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *lines) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(b)
}

func (l *lines) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

// A storage that has filled its disk opens sessions and is read, after any number of restarts. The
// sizes put the end of the disk at different places of a journal file.
func TestFullStorageRestarts(t *testing.T) {
	for size := int64(300 << 10); size < 420<<10; size += 36 << 10 {
		synctest.Test(t, func(t *testing.T) {
			fsys := vfs.NewMem()
			fsys.SetSize(size)
			s := open(t, small(fsys))
			measured()
			acknowledged := join(t, s, 0, 1).fillUp()
			require.Greater(t, int64(len(acknowledged)), size/5)
			for number := txn.SessionID(2); number < 18; number++ {
				if number%4 == 0 {
					left := fsys
					if number%8 == 0 {
						left = fsys.CrashClone(uint64(number))
						left.SetSize(size)
					}
					require.NoError(t, s.Close())
					fsys, s = left, open(t, small(left))
				}
				measured()
				acknowledged = append(acknowledged, join(t, s, 0, number).fillUp()...)
				require.Equal(t, acknowledged, readAll(t, s, 0, 1<<20))
				require.True(t, s.Stats().Full)
				require.ErrorIs(t, s.Refusing(), storage.ErrFull)
				require.NoError(t, s.Full(), "the journal has room")
			}
			fsys.SetSize(2 * size)
			measured()
			require.NoError(t, s.Refusing())
			join(t, s, 0, 100).append(1, 1000)
			require.NoError(t, s.Close())
		})
	}
}

// A storage warns before it refuses. A session can still copy to it, but not all of the reserve.
func TestReserve(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size, reserve = 2 << 20, 400 << 10
		fsys, log := vfs.NewMem(), &lines{}
		fsys.SetSize(size)
		o := small(fsys)
		o.ReserveBytes, o.Logger = reserve, slog.New(slog.NewTextHandler(log, nil))
		s := open(t, o)
		defer func() { require.NoError(t, s.Close()) }()
		m := join(t, s, 0, 1)
		for !s.Disk().Low {
			require.NotContains(t, log.String(), "almost full")
			m.append(10, 1000)
			measured()
		}
		require.Equal(t, 1, strings.Count(log.String(), "disk is almost full"))
		require.NoError(t, s.Refusing())

		m.fillUp()
		require.Contains(t, log.String(), "only the reserve of the disk is left")
		d := s.Disk()
		require.Equal(t, storage.Disk{SizeBytes: size, FreeBytes: size - fsys.Used(), ReserveBytes: reserve, LogBytes: d.LogBytes, Low: true}, d)
		require.InDelta(t, reserve, d.FreeBytes, reserve/8)
		require.InEpsilon(t, int(m.last)*1050, d.LogBytes, 0.1)

		_, err := s.Open(t.Context(), session.Open{Session: 2})
		for require.NoError(t, err); err == nil; measured() {
			err = s.Copy(t.Context(), session.Copy{Session: 2, Replica: m.self, PrevID: m.last, PrevStamp: 1, Records: m.frame(10, 1000)})
			m.last += 10
		}
		require.ErrorIs(t, err, storage.ErrFull)
		require.InDelta(t, reserve/4, s.Disk().FreeBytes, reserve/16)
		join(t, s, 0, 3)
	})
}

// The default reserve refuses no small log, however large and full the disk is.
func TestDefaultReserve(t *testing.T) {
	for _, c := range []struct{ size, option, reserve int64 }{
		{size: 1 << 40, reserve: 256 << 20},
		{size: 8 << 20, reserve: 1 << 20},
		{size: 8 << 20, option: -1},
	} {
		synctest.Test(t, func(t *testing.T) {
			fsys := vfs.NewMem()
			o := small(fsys)
			o.ReserveBytes = c.option
			fsys.SetSize(c.size)
			s := open(t, o)
			measured()
			join(t, s, 0, 1).append(10, 1000)
			require.InDelta(t, c.reserve, s.Disk().ReserveBytes, 32<<10)
			require.False(t, s.Disk().Low)
			require.NoError(t, s.Close())
		})
	}
}

func TestDiskOfTheSystem(t *testing.T) {
	o := small(vfs.OS{})
	o.Dir = t.TempDir()
	s := open(t, o)
	d := s.Disk()
	require.NoError(t, s.Close())
	require.Greater(t, d.SizeBytes, d.FreeBytes)
	require.Greater(t, d.FreeBytes, d.ReserveBytes)
	require.Positive(t, d.ReserveBytes)
}

// A good disk may be mounted below a file system that can't sync folders, such as squashfs. But a
// disk that fails is not ignored.
func TestFolderAboveTakesNoSync(t *testing.T) {
	for cause, works := range map[error]bool{syscall.EINVAL: true, syscall.EROFS: true, syscall.EIO: false} {
		fsys := vfs.NewMem()
		fsys.Inject(vfs.Rule{Op: vfs.OpSyncDir, Match: "/", Err: cause})
		s, err := storage.Open(t.Context(), small(fsys))
		require.Equal(t, !works, errors.Is(err, cause), "%v: %v", cause, err)
		if works {
			require.NoError(t, s.Close())
		}
	}
}
