package storage_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"path"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/zeebo/xxh3"

	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/base/vfs"
	"github.com/waltz-log/waltz/internal/core/session"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/storage"
)

// trimAt returns a Trim for a start in the member's log.
func (m *member) trimAt(start txn.ID) session.Trim {
	state, err := m.s.State(m.p)
	require.NoError(m.t, err)
	return session.Trim{
		Partition: m.p, Session: m.session, Replica: m.self,
		Start: start, Stamp: session.Map(state.Map).StampAt(start - 1),
	}
}

func (m *member) trim(start txn.ID) {
	m.t.Helper()
	require.NoError(m.t, m.s.Trim(m.t.Context(), m.trimAt(start)))
}

// from returns the records of a frame from an ID on.
func from(f record.Frame, first txn.ID) record.Frame { return f[len(cutAbove(f, first-1)):] }

// trimmedStart lies inside the third segment of newWhole.
const trimmedStart = 10

// newTrimmed returns newWhole, trimmed to trimmedStart, with nothing to replay.
func newTrimmed(t *testing.T) whole {
	w := newWhole(t)
	s := open(t, repairOptions(w.fs))
	join(t, s, 0, 4).trim(trimmedStart)
	require.Eventually(t, func() bool { return s.Stats().Journal.PreparedAhead }, time.Minute, time.Millisecond)
	require.NoError(t, s.Close())
	require.Equal(t, segmentDir+"00000000000000000008.seg", w.segments(t, w.fs)[0])
	w.want = from(w.want, trimmedStart)
	return w
}

func TestReadsOfATrimmedReplica(t *testing.T) {
	w := newTrimmed(t)
	ctx := t.Context()
	s := open(t, repairOptions(w.fs))
	defer s.Close()
	for id := range txn.ID(trimmedStart) {
		_, errRead := s.Read(ctx, 0, id, w.last, 1000)
		_, errWithout := s.ReadWithoutData(ctx, 0, id, w.last, 1000)
		_, errSum := s.Sum(ctx, 0, id, w.last)
		for _, err := range []error{errRead, errWithout, errSum} {
			trimmed, _ := errors.AsType[*session.TrimmedError](err)
			require.Equal(t, &session.TrimmedError{Start: trimmedStart}, trimmed, "%v", err)
		}
	}
	for id := range w.last + 1 {
		at, err := s.At(ctx, 0, timeOf(id))
		require.NoError(t, err)
		require.Equal(t, max(id/3*3, trimmedStart), at)
	}
	sum, err := s.Sum(ctx, 0, trimmedStart, w.last)
	require.NoError(t, err)
	require.Equal(t, xxh3.Hash128(w.want).Bytes(), sum)
	report, err := s.Scrub(ctx)
	require.NoError(t, err)
	require.Equal(t, storage.ScrubReport{Records: int64(w.last + 1 - trimmedStart), Bytes: int64(len(w.want))}, report)
	info := infoOf(t, s, 0)
	require.Equal(t, timeOf(trimmedStart), info.Oldest)
	require.Len(t, info.Promise.Map, 3)
	require.EqualValues(t, trimmedStart, s.Stats().Trimmed)
}

// Only a Trim that changes something raises the format. A repaired header gets it back.
func TestTrimRaisesTheFormat(t *testing.T) {
	fsys := vfs.NewMem()
	s := open(t, small(fsys))
	old := join(t, s, 0, 1)
	old.append(5, 100)
	m := join(t, s, 0, 2)
	m.trim(0)
	otherLog := m.trimAt(3)
	otherLog.Stamp = 2
	large := m.trimAt(3)
	large.Setting = make([]byte, 1<<20+1)
	for why, trim := range map[session.Reason]session.Trim{session.Fenced: old.trimAt(3), session.Mismatch: otherLog, session.Malformed: large} {
		refused, ok := errors.AsType[*session.RefusedError](s.Trim(t.Context(), trim))
		require.True(t, ok, why)
		require.Equal(t, why, refused.Reason)
	}
	require.Equal(t, 1, formatOf(t, fsys))

	fsys.SetSyncHook(func(_ vfs.Op, name string) {
		if strings.HasSuffix(name, ".journal") && formatOf(t, fsys.CrashClone(1)) != 2 {
			t.Error("the journal has a Trim before the format is durable")
		}
	})
	setting := m.trimAt(0)
	setting.Setting = []byte("kept")
	require.NoError(t, s.Trim(t.Context(), setting))
	require.NoError(t, s.Close())
	fsys.SetSyncHook(nil)

	require.NoError(t, fsys.Flip(dataDir+"/storage", 40, 1))
	s = open(t, small(fsys))
	defer s.Close()
	require.Equal(t, 2, formatOf(t, fsys))
	require.Equal(t, "kept", string(infoOf(t, s, 0).Setting))
}

// A log that is trimmed to a suffix stays as small as that, also after a restart.
func TestTrimBoundsTheDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const keep, segment = 20 << 10, 4 << 10
		fsys := vfs.NewMem()
		o := small(fsys)
		o.SegmentBytes = 1 << 20
		var all record.Frame
		for number := range txn.SessionID(2) {
			s := open(t, o)
			m := join(t, s, 0, number+1)
			if number == 0 {
				trim := m.trimAt(0)
				trim.SegmentBytes = segment
				require.NoError(t, s.Trim(t.Context(), trim))
			}
			for range 60 {
				all = append(all, m.append(3, 300)...)
				for _, bytes := range []int{1, 3000, keep} {
					first, err := s.Suffix(t.Context(), 0, int64(bytes))
					require.NoError(t, err)
					require.GreaterOrEqual(t, len(from(all, first)), min(bytes, len(from(all, infoOf(t, s, 0).Promise.Start))))
					require.Less(t, len(from(all, first)), bytes+6<<10)
					if bytes == keep {
						m.trim(first)
					}
				}
				synctest.Wait()
				require.Less(t, s.Disk().LogBytes, int64(keep+3*segment))
			}
			for start := infoOf(t, s, 0).Promise.Start; start <= m.last+1; start++ {
				m.trim(start)
				synctest.Wait()
				require.Equal(t, string(from(all, start)), string(readAll(t, s, 0, keep)))
			}
			require.NoError(t, s.Close())
		}
	})
}

// Trim makes room when only the reserve is left, and when others have taken the last byte.
func TestTrimFreesAFullDisk(t *testing.T) {
	for _, reserve := range []int64{0, -1} {
		synctest.Test(t, func(t *testing.T) {
			fsys := vfs.NewMem()
			fsys.SetSize(600 << 10)
			o := small(fsys)
			o.ReserveBytes = reserve
			o.BacklogBytes = 16 << 10
			s := open(t, o)
			defer s.Close()
			measured()
			other := join(t, s, 0, 1)
			m := join(t, s, 1, 1)
			if reserve == 0 {
				m.fillUp()
			} else {
				for range 60 {
					m.append(2, 1000)
				}
				measured()
				fsys.SetSpace(fsys.Used())
				for ; other.try(other.frame(1, 2000)) == nil; measured() {
					other.last++
					other.stamp = other.session
				}
			}
			require.ErrorIs(t, m.try(m.frame(1, 1000)), storage.ErrFull)
			m.trim(m.last)
			measured()
			require.NoError(t, s.Refusing())
			require.Equal(t, 2, formatOf(t, fsys))
			m.append(2, 1000)
		})
	}
}

// A process that finds a Trim in the page cache deletes nothing before it has synced the journal.
func TestUnsyncedTrimDeletesNothing(t *testing.T) {
	for _, start := range testrun.Size([]txn.ID{39}, []txn.ID{trimmedStart, 39}, []txn.ID{1, trimmedStart, 38, 39}) {
		w := newWhole(t)
		s := open(t, small(w.fs)) // the Trim fits into the current journal file
		trim := join(t, s, 0, 4).trimAt(start)
		require.Eventually(t, func() bool { return s.Stats().Checkpoints > 0 }, time.Minute, time.Millisecond)
		w.fs.Inject(vfs.Rule{Op: vfs.OpDatasync, Match: "*.journal", Err: syscall.EIO})
		require.ErrorIs(t, s.Trim(t.Context(), trim), storage.ErrFailed)
		require.Error(t, s.Close())
		w.fs.ClearRules()
		restart := func(fsys vfs.FS) {
			s := open(t, repairOptions(fsys))
			require.Equal(t, start, infoOf(t, s, 0).Promise.Start)
			require.NoError(t, s.Close())
		}
		for i, image := range crashes(w.fs, restart) {
			s := open(t, repairOptions(image))
			require.Equal(t, string(from(w.want, infoOf(t, s, 0).Promise.Start)), string(readAll(t, s, 0, 3000)), i)
			require.NoError(t, s.Close())
		}
	}
}

// Each reader gets its records or ErrTrimmed, and finds no damage where files disappear.
func TestTrimBesideReaders(t *testing.T) {
	s := open(t, tiny(vfs.NewMem()))
	defer s.Close()
	m := join(t, s, 0, 1)
	m.append(20, 700)
	ctx, stop := context.WithCancel(t.Context())
	var readers sync.WaitGroup
	for _, read := range []func(start txn.ID) error{
		func(start txn.ID) error { _, err := s.Sum(ctx, 0, start, start+5); return err },
		func(txn.ID) error { _, err := s.At(ctx, 0, 0); return err },
		func(txn.ID) error { _, err := s.Scrub(ctx); return err },
		func(txn.ID) error { _, err := s.Suffix(ctx, 0, 12<<10); return err },
	} {
		readers.Go(func() {
			for ctx.Err() == nil {
				state, _ := s.State(0)
				if err := read(state.Start); err != nil && !errors.Is(err, storage.ErrTrimmed) && ctx.Err() == nil {
					t.Error(err)
					return
				}
				runtime.Gosched()
			}
		})
	}
	for range testrun.Size(30, 500, 5000) {
		m.append(4, 700)
		m.trim(m.last - 18)
	}
	stop()
	readers.Wait()
	require.Empty(t, s.Damage())
}

// A read that has found its segment just before the Trim is answered like one after it.
func TestReadLosesItsSegment(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWhole(t)
		disk := &pausedOpens{Mem: w.fs, name: "00000000000000000000.idx", resume: make(chan struct{})}
		s := open(t, repairOptions(disk))
		defer s.Close()
		m := join(t, s, 0, 4)
		failed := make(chan error)
		go func() {
			_, err := s.Read(t.Context(), 0, 1, 1, 0)
			failed <- err
		}()
		synctest.Wait()
		m.trim(trimmedStart)
		synctest.Wait()
		close(disk.resume)
		require.ErrorIs(t, <-failed, storage.ErrTrimmed)
		require.Empty(t, s.Damage())
	})
}

// pausedOpens is a disk on which one file can't be opened before resume is closed.
type pausedOpens struct {
	*vfs.Mem
	name   string
	resume chan struct{}
}

func (p *pausedOpens) Open(name string) (vfs.File, error) {
	if path.Base(name) == p.name {
		<-p.resume
	}
	return p.Mem.Open(name)
}

// Damage is reported and repaired from the start on. The source has nothing below it.
func TestRepairOfATrimmedReplica(t *testing.T) {
	w := newTrimmed(t)
	for _, d := range damages {
		t.Run(d.name, func(t *testing.T) {
			fsys := w.fs.Clone()
			d.harm(t, w, fsys)
			s := open(t, repairOptions(fsys))
			report, err := s.Scrub(t.Context())
			require.NoError(t, err)
			require.NotEmpty(t, report.Damage)
			for _, d := range report.Damage {
				require.True(t, d.First >= trimmedStart || d.Last < d.First, d)
			}
			source := w.source(new(int))
			done, err := s.Repair(t.Context(), storage.Repair{Committed: w.last}, func(ctx context.Context, first, last txn.ID) (record.Frame, error) {
				require.GreaterOrEqual(t, first, txn.ID(trimmedStart))
				return source(ctx, first, last)
			})
			require.NoError(t, err)
			require.Empty(t, done.Left)
			requireServed(t, s, w)
			state := infoOf(t, s, 0).Promise
			require.NoError(t, s.Close())
			requireTrimmedFiles(t, fsys, 0, state, d.name)
		})
	}
}

func TestTrimForgetsDamage(t *testing.T) {
	w := newWhole(t)
	removeDurably(t, w.fs, w.segments(t, w.fs)[:3]...)
	s := open(t, repairOptions(w.fs))
	_, err := s.Scrub(t.Context())
	require.NoError(t, err)
	m := join(t, s, 0, 4)
	m.trim(trimmedStart)
	left := s.Damage()
	require.Len(t, left, 1)
	require.EqualValues(t, trimmedStart, left[0].First)
	m.trim(left[0].Last + 1)
	require.Empty(t, s.Damage())
	killed := w.fs.Clone()
	require.NoError(t, s.Close())
	requireAsAtStart(t, repairOptions(killed), killed, "trimmed")
	s = open(t, repairOptions(killed))
	defer s.Close()
	w.want = from(w.want, left[0].Last+1)
	requireServed(t, s, w)
}

// A reset keeps the start together with the records. Without them, the replica begins at 0.
func TestResetOfATrimmedReplica(t *testing.T) {
	all := newWhole(t).want
	w := newTrimmed(t)
	for _, c := range []struct {
		keep, damaged bool
		start, last   txn.ID
	}{
		{keep: true, start: trimmedStart, last: w.last},
		{keep: true, damaged: true, last: txn.None},
		{last: txn.None},
	} {
		fsys := w.fs.Clone()
		if c.damaged {
			removeDurably(t, fsys, w.segments(t, fsys)[0])
		}
		s := open(t, repairOptions(fsys))
		done, err := s.Reset(t.Context(), storage.Reset{Keep: c.keep})
		require.NoError(t, err)
		require.Equal(t, c.last, done.Last)
		crashed := fsys.CrashClone(1)
		require.NoError(t, s.Close())

		s = open(t, repairOptions(crashed))
		state := infoOf(t, s, 0).Promise
		require.Equal(t, []txn.ID{c.start, c.last, c.start - 1}, []txn.ID{state.Start, state.Last, state.Committed})
		refill(t, s, 0, 5, from(all, c.start))
		require.Empty(t, s.Damage())
		require.NoError(t, s.Close())
	}
}

// Without its journal, a replica takes its start from the metadata.
func TestSalvageOfATrimmedReplica(t *testing.T) {
	w := newTrimmed(t)
	removeDurably(t, w.fs, allFiles(t, w.fs, dataDir+"/journal")...)
	for _, segments := range []bool{true, false} {
		fsys := w.fs.Clone()
		last := w.last
		if !segments {
			for _, name := range w.segments(t, fsys) {
				require.NoError(t, shorten(fsys, name, 128))
			}
			last = trimmedStart - 1
		}
		s := open(t, repairOptions(fsys))
		done, err := s.SalvageFrom(t.Context(), 0, trimmedStart, 1)
		require.NoError(t, err)
		require.Len(t, done.Lost, 1)
		require.Equal(t, last+1, done.Lost[0].First)
		require.NoError(t, s.Close())

		s = open(t, repairOptions(fsys))
		want := bytes.Clone(cutAbove(w.want, last))
		want = append(want, join(t, s, 0, 5).append(1, 10)...)
		require.Equal(t, string(want), string(readAll(t, s, 0, 3000)))
		require.EqualValues(t, trimmedStart, infoOf(t, s, 0).Promise.Start)
		require.NoError(t, s.Close())
	}
}

// A Trim whose body is damaged still has its start. A lost session map closes the replica.
func TestDamagedTrimEntry(t *testing.T) {
	for start, closed := range map[txn.ID]bool{3: false, 100: true} {
		fsys := vfs.NewMem()
		s := open(t, small(fsys))
		m := join(t, s, 0, 1)
		m.append(5, 100)
		trim := m.trimAt(start)
		trim.Map = session.Map{{Stamp: 1}}
		trim.Setting = []byte("the setting")
		require.NoError(t, s.Trim(t.Context(), trim))
		killed := fsys.Clone()
		require.NoError(t, s.Close())
		name := dataDir + "/journal/0000000000000001.journal"
		b, err := killed.Bytes(name)
		require.NoError(t, err)
		require.NoError(t, killed.Flip(name, int64(bytes.Index(b, trim.Setting)), 1))

		s = open(t, small(killed))
		info := infoOf(t, s, 0)
		require.Equal(t, start, info.Promise.Start)
		require.Equal(t, closed, info.ClosedBy != nil)
		require.NoError(t, s.Close())
	}
}

// An idle log loses the bytes of its trimmed records, and no others, wherever it crashes meanwhile.
func TestTrimmedRecordsLeaveTheDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const start = 45
		var want record.Frame
		var images []*vfs.Mem
		disk := &stepFS{Mem: vfs.NewMem()}
		o := tiny(disk)
		o.SegmentBytes = 1 << 20
		s := open(t, o)
		m := join(t, s, 0, 1)
		for range 10 {
			want = append(want, m.append(5, 700)...)
			synctest.Wait()
		}
		m.trim(start)
		disk.watch(func(vfs.Op, string) {
			images = append(images, disk.Clone(), disk.CrashClone(uint64(len(images))))
		})
		elapse(2*time.Hour + time.Second)
		disk.watch(nil)
		last := disk.Clone()
		require.NoError(t, s.Close())

		for name, content := range contents(t, last) {
			for id := range start {
				require.NotContains(t, content, fmt.Sprintf("0/1/%d\x00", id), name)
			}
		}
		for _, image := range images {
			if len(whole{}.segments(t, image)) > 1 { // the next process deletes the old segment
				images = append(images, crashesOfSegmentFolder(t, image.Clone())...)
			}
		}
		for i, image := range append(images, last) {
			s := open(t, tiny(image))
			require.Equal(t, string(from(want, start)), string(readAll(t, s, 0, 3000)), i)
			require.Empty(t, s.Damage(), i)
			require.NoError(t, s.Close())
		}
	})
}

// crashesOfSegmentFolder opens and closes a storage. It returns what a crash could leave just before
// the first sync of the folder of segments.
func crashesOfSegmentFolder(t *testing.T, fsys *vfs.Mem) (images []*vfs.Mem) {
	fsys.SetSyncHook(func(op vfs.Op, name string) {
		if op != vfs.OpSyncDir || name != path.Clean(segmentDir) || images != nil {
			return
		}
		for seed := range uint64(24) {
			images = append(images, fsys.CrashClone(seed))
		}
	})
	require.NoError(t, open(t, tiny(fsys)).Close())
	return images
}

// A setting may have an entry for each partition, and each journal file begins with all settings.
func TestOnlyTheFirstPartitionsKeepALargeSetting(t *testing.T) {
	s := open(t, small(vfs.NewMem()))
	for _, p := range []txn.Partition{0, 4000} {
		trim := join(t, s, p, 1).trimAt(0)
		trim.Setting = bytes.Repeat([]byte("s"), 1<<10)
		require.NoError(t, s.Trim(t.Context(), trim))
	}
	require.Len(t, s.Settings(), 1)
	require.NoError(t, s.Close())
}

// A frame that waits for its segment keeps the records that a truncation has removed.
func TestSuffixDoesNotCountTruncatedRecords(t *testing.T) {
	const bytes = 5000
	o := small(vfs.NewMem())
	o.FlushBytes = 1 << 20
	s := open(t, o)
	defer func() { require.NoError(t, s.Close()) }()
	m := join(t, s, 0, 1)
	m.append(10, 1000)
	m.append(10, 1000)
	promise, err := s.Open(t.Context(), session.Open{Session: 2})
	require.NoError(t, err)
	require.NoError(t, s.Truncate(t.Context(), session.Truncate{Session: 2, Replica: promise.Replica, Last: 10}))

	first, err := s.Suffix(t.Context(), 0, bytes)

	require.NoError(t, err)
	require.GreaterOrEqual(t, len(from(readAll(t, s, 0, 1<<20), first)), bytes)
}
