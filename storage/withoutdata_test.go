package storage_test

import (
	"bytes"
	"errors"
	"path"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/base/vfs"
	"github.com/waltz-log/waltz/internal/core/session"
	"github.com/waltz-log/waltz/storage"
)

// readFS is a Mem that counts the bytes that are read from segments. Before each such read it
// calls a function.
type readFS struct {
	*vfs.Mem
	read atomic.Int64
	tell atomic.Pointer[func()] // may be nil
}

func (s *readFS) Open(name string) (vfs.File, error) {
	f, err := s.Mem.Open(name)
	if err != nil || path.Ext(name) != ".seg" {
		return f, err
	}
	return &readFile{f, s}, nil
}

type readFile struct {
	vfs.File
	s *readFS
}

func (f *readFile) ReadAt(b []byte, off int64) (int, error) {
	if tell := f.s.tell.Load(); tell != nil {
		(*tell)()
	}
	n, err := f.File.ReadAt(b, off)
	f.s.read.Add(int64(n))
	return n, err
}

// stripped returns a frame without the data of its records.
func stripped(f record.Frame) (out record.Frame) {
	for r := range f.Trusted() {
		out = record.AppendWithoutData(out, &r)
	}
	return out
}

// large returns options for a storage with records of some MiB.
func large(fsys vfs.FS) storage.Options {
	return storage.Options{
		Dir: "/data/storage", FS: fsys, ClusterKey: "cluster-1", JournalFileBytes: 8 << 20, SegmentBytes: 8 << 20, FlushBytes: 4 << 10,
	}
}

// inSegments restarts a storage, which then has all records in segments and none in memory.
func inSegments(t *testing.T, s *storage.Storage, fsys vfs.FS) *storage.Storage {
	t.Helper()
	require.Eventually(t, func() bool { return s.Stats().Journal.PreparedAhead }, time.Minute, time.Millisecond)
	require.NoError(t, s.Close())
	return open(t, large(fsys))
}

// For answers of any size, the records are those that Read returns, in segments and
// in memory, with everything but their data.
func TestReadWithoutData(t *testing.T) {
	s := open(t, small(vfs.NewMem()))
	defer func() { require.NoError(t, s.Close()) }()
	m := join(t, s, 0, 1)
	locks := []txn.Lock{{Hash: 7, Mode: txn.LockWrite}, {Hash: 8, Mode: txn.LockAppend}, {Hash: 9, Mode: txn.LockRead}}
	for i := range 60 {
		f := record.Append(nil, &record.Record{
			ID: m.last + 1, Stamp: 1, Time: timeOf(m.last), Request: txn.RequestID{byte(i)}, Key: []byte("key"), Data: make([]byte, i*50),
		}, locks[:i%4])
		require.NoError(t, m.try(f))
		m.last, m.stamp = m.last+1, 1
	}
	want := stripped(readAll(t, s, 0, 1<<20))
	for _, bytesMax := range []int{-1, 1, 100, 1000, 1 << 20} {
		var got record.Frame
		for next := txn.ID(0); next <= m.last; {
			f, err := s.ReadWithoutData(t.Context(), 0, next, m.last, bytesMax)
			require.NoError(t, err)
			span, err := f.Check()
			require.NoError(t, err)
			require.Equal(t, span.Records, span.LeftOut)
			require.True(t, len(f) <= bytesMax || span.Records == 1)
			got, next = append(got, f...), span.Last+1
		}
		require.Equal(t, want, got)
	}
	f, err := s.ReadWithoutData(t.Context(), 0, 10, 12, 1<<20)
	require.NoError(t, err)
	require.Equal(t, record.Frame(bytes.Join([][]byte{only(want, 10), only(want, 11), only(want, 12)}, nil)), f)
	_, err = s.ReadWithoutData(t.Context(), 0, m.last+1, m.last+9, 1<<20)
	require.ErrorIs(t, err, storage.ErrOutOfRange)
	_, err = s.ReadWithoutData(t.Context(), 1, 0, 0, 1<<20)
	require.ErrorIs(t, err, storage.ErrNoReplica)
}

// only returns the record of a frame that has an ID.
func only(f record.Frame, id txn.ID) record.Frame {
	for f.TrustedID() != id {
		f = f[f.TrustedLen():]
	}
	return f[:f.TrustedLen()]
}

// Damage to the data is found, though the data is not sent.
func TestReadWithoutDataOfDamagedData(t *testing.T) {
	w := newWhole(t)
	require.NoError(t, w.fs.Flip(w.segments(t, w.fs)[2], 1000, 4))
	s := open(t, small(w.fs))
	defer func() { require.NoError(t, s.Close()) }()
	want, next := stripped(w.want), txn.ID(0)
	var damaged *storage.DamagedError
	for damaged == nil {
		f, err := s.ReadWithoutData(t.Context(), 0, next, w.last, 1<<20)
		if errors.As(err, &damaged) {
			break
		}
		require.NoError(t, err)
		require.Equal(t, want[:len(f)], f, "those before the damage are served")
		want, next = want[len(f):], next+txn.ID(len(f)/f.TrustedLen())
	}
	require.Equal(t, next, damaged.First)
	require.Positive(t, next)
}

// One call never reads more than 16 MiB, unless that is a single record, even if the answer
// has room for more.
func TestReadWithoutDataIsBounded(t *testing.T) {
	fsys := &readFS{Mem: vfs.NewMem()}
	s := open(t, large(fsys))
	m := join(t, s, 0, 1)
	const size = 600 << 10
	for range 40 {
		m.append(1, size)
	}
	s = inSegments(t, s, fsys)
	defer func() { require.NoError(t, s.Close()) }()
	calls := 0
	for next := txn.ID(0); next <= m.last; calls++ {
		before := fsys.read.Load()
		f, err := s.ReadWithoutData(t.Context(), 0, next, m.last, 1<<20)
		require.NoError(t, err)
		span, err := f.Check()
		require.NoError(t, err)
		next = span.Last + 1
		require.LessOrEqual(t, fsys.read.Load()-before, int64(18<<20), "with what lies between an index entry and the record")
	}
	require.Equal(t, 3, calls, "a read of 1 MiB returns one of these records, so a call returns 16")
}

// A call reads several times. If the log is truncated and written again in between, the
// answer is still a part of one log.
func TestReadWithoutDataOfATruncatedLog(t *testing.T) {
	fsys := &readFS{Mem: vfs.NewMem()}
	s := open(t, large(fsys))
	m := join(t, s, 0, 1)
	for range 30 {
		m.append(1, 100<<10)
		m.commit = txn.None
	}
	s = inSegments(t, s, fsys)
	defer func() { require.NoError(t, s.Close()) }()
	begun, once, done := fsys.read.Load(), sync.Once{}, false
	rewrite := func() {
		if fsys.read.Load()-begun < 1<<20 {
			return // not in the middle yet
		}
		once.Do(func() {
			pr, err := s.Open(t.Context(), session.Open{Session: 2})
			require.NoError(t, err)
			require.NoError(t, s.Truncate(t.Context(), session.Truncate{Session: 2, Replica: pr.Replica, Last: 3}))
			join(t, s, 0, 2).append(40, 10)
			done = true
		})
	}
	fsys.tell.Store(&rewrite)
	f, err := s.ReadWithoutData(t.Context(), 0, 0, 29, 1<<20)
	fsys.tell.Store(nil)
	require.NoError(t, err)
	want := stripped(readAll(t, s, 0, 1<<20))
	require.Equal(t, want[:len(f)], f)
	require.True(t, done)
}
