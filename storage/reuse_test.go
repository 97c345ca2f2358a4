package storage_test

import (
	"bytes"
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/vfs"
)

// pausingFS is a Mem in which each read of a journal file waits until the test allows it. The
// reads of the recovery don't wait.
type pausingFS struct {
	*vfs.Mem
	pauses atomic.Bool
	reads  chan func() // allows a read that waits
}

// Rename gives a journal file its name. The storage does this for the first time after the
// recovery.
func (p *pausingFS) Rename(from, to string) error {
	p.pauses.Store(true)
	return p.Mem.Rename(from, to)
}

func (p *pausingFS) Open(name string) (vfs.File, error) {
	f, err := p.Mem.Open(name)
	if err != nil || !strings.HasSuffix(name, ".journal") {
		return f, err
	}
	return &pausingFile{File: f, p: p}, nil
}

type pausingFile struct {
	vfs.File
	p *pausingFS
}

func (f *pausingFile) ReadAt(b []byte, off int64) (int, error) {
	if f.p.pauses.Load() {
		allowed := make(chan struct{})
		f.p.reads <- func() { close(allowed) }
		<-allowed
	}
	return f.File.ReadAt(b, off)
}

// The memory of a group is used again when its records are in segments. A reader that began
// before that must see its records all the same (I2).
//
// The reader first needs a record from the journal, and waits there. Meanwhile, the record that
// it needs next is moved from memory to a segment, and others are appended.
func TestReadWhileMemoryIsUsedAgain(t *testing.T) {
	disk := vfs.NewMem()
	s := open(t, small(disk))
	want := join(t, s, 0, 1).append(1, 200)
	killed := disk.Clone()
	require.NoError(t, s.Close())

	fsys := &pausingFS{Mem: killed, reads: make(chan func())}
	o := small(fsys)
	o.JournalFileBytes = 32 << 10 // so the old file is not overwritten
	o.BacklogBytes = o.FlushBytes // so each append waits until the last one is in a segment
	s = open(t, o)
	flush := <-fsys.reads
	m := join(t, s, 0, 2)
	want = append(want, m.append(3, 3000)...)

	type result struct {
		f   record.Frame
		err error
	}
	answer, last := make(chan result, 1), m.last
	go func() {
		f, err := s.Read(context.Background(), 0, 0, last, 1<<20)
		answer <- result{f, err}
	}()
	read := <-fsys.reads
	fsys.pauses.Store(false)
	flush()
	for range 3 {
		m.append(3, 3000)
	}
	read()
	select {
	case got := <-answer:
		require.NoError(t, got.err)
		require.True(t, bytes.Equal(want, got.f), "it has read other records")
	case <-time.After(30 * time.Second):
		t.Fatal("the read does not end: it may have found a record of length 0 in overwritten memory")
	}
	require.NoError(t, s.Close())
}
