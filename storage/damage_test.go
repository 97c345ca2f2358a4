package storage_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"path"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/base/vfs"
	"github.com/waltz-log/waltz/internal/core/session"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/storage"
)

const (
	block   = 4096
	dataDir = "/data/storage"
)

// sample is the disk of a killed storage with two partitions. Their old records are in
// segments, and their new records only in the journal.
type sample struct {
	fs    *vfs.Mem
	want  map[txn.Partition]record.Frame
	state map[txn.Partition]session.Promise
}

func newSample(t testing.TB) sample {
	t.Helper()
	fsys := vfs.NewMem()
	o := small(fsys)
	o.JournalFileBytes, o.SegmentBytes = 16<<10, 4<<10
	s := open(t, o)
	x := sample{want: map[txn.Partition]record.Frame{}, state: map[txn.Partition]session.Promise{}}
	for p := range txn.Partition(2) {
		m := join(t, s, p, 1)
		for range 6 {
			x.want[p] = append(x.want[p], m.append(3, 300)...)
		}
	}
	require.NoError(t, s.Close()) // writes everything to segments
	o.FlushBytes, o.JournalFileBytes = 1<<20, 128<<10
	s = open(t, o)
	// After the first checkpoint, no more records are written to segments, since one
	// journal file is large enough. Recovery would write such unsynced records again from
	// the journal. So a flipped bit in them would have no effect.
	require.Eventually(t, func() bool { return s.Stats().Checkpoints > 0 }, time.Minute, time.Millisecond)
	for p := range txn.Partition(2) {
		m := join(t, s, p, 2)
		x.want[p] = append(x.want[p], m.append(2, 100)...)
		x.want[p] = append(x.want[p], m.append(1, 300)...)
		st, err := s.State(p)
		require.NoError(t, err)
		x.state[p] = st
	}
	x.fs = fsys.Clone()
	require.EqualValues(t, 1, s.Stats().Checkpoints)
	require.NoError(t, s.Close())
	return x
}

func (x sample) options(fsys *vfs.Mem) storage.Options {
	o := small(fsys)
	o.JournalFileBytes, o.SegmentBytes = 16<<10, 4<<10
	return o
}

// This test changes every byte of the journal, the segments, the indexes and the small
// files, one at a time. The storage must always return the records as they were written,
// or an error that names the place. If it refuses a record or finds a wrong checksum, it
// must report the damage. Only the long form flips the bytes
// of long runs of zeros, and the short form flips every 13th byte.
func TestEveryByteFlipped(t *testing.T) {
	x := newSample(t)
	type flip struct {
		name string
		off  int64
	}
	flips := make(chan flip, 256)
	var wg sync.WaitGroup
	for range runtime.GOMAXPROCS(0) {
		wg.Go(func() {
			for f := range flips {
				checkFlip(t, x, f.name, f.off)
			}
		})
	}
	n, step := 0, testrun.Size(37, 7, 1) // odd, so that each bit of a byte gets its turn
	for _, name := range allFiles(t, x.fs, dataDir) {
		b, err := x.fs.Bytes(name)
		require.NoError(t, err)
		used := usedBytes(name, b)
		for off := 0; off < used; off += step {
			if padding(b, off) && off%61 != 0 && !testrun.Soak() {
				continue
			}
			flips <- flip{name, int64(off)}
			n++
		}
	}
	close(flips)
	wg.Wait()
	t.Logf("%d bytes flipped", n)
}

// padding reports whether a byte lies in a long run of zeros.
func padding(b []byte, off int) bool {
	from, to := max(off-16, 0), min(off+16, len(b))
	return len(bytes.Trim(b[from:to], "\x00")) == 0
}

// usedBytes returns how many bytes of a file are in use. The last blocks of a journal
// file are only prepared.
func usedBytes(name string, b []byte) int {
	switch path.Base(name) {
	case "fill.tmp", "scrub": // the storage does not need them
		return 0
	}
	if !strings.HasSuffix(name, ".journal") {
		return len(b)
	}
	number := binary.LittleEndian.Uint64(b[16:])
	off := block
	for off+48 <= len(b) && string(b[off:off+4]) == "WGRP" && binary.LittleEndian.Uint64(b[off+16:]) == number {
		off += int(binary.LittleEndian.Uint32(b[off+8:]))
	}
	if off == block {
		return 0 // the file is only prepared
	}
	return off
}

func allFiles(t testing.TB, fsys *vfs.Mem, dir string) []string {
	t.Helper()
	names, err := fsys.List(dir)
	require.NoError(t, err)
	var all []string
	for _, base := range names {
		name := path.Join(dir, base)
		if info, err := fsys.Stat(name); err == nil && info.IsDir() {
			all = append(all, allFiles(t, fsys, name)...)
		} else {
			all = append(all, name)
		}
	}
	return all
}

func checkFlip(t *testing.T, x sample, name string, off int64) {
	where := fmt.Sprintf("%s at %d", name, off)
	fsys := x.fs.Clone()
	if err := fsys.Flip(name, off, 1<<(off%8)); err != nil {
		t.Error(where, err)
		return
	}
	s, err := storage.Open(context.Background(), x.options(fsys))
	if err != nil {
		t.Errorf("%s: %v", where, err)
		return
	}
	refused := false
	for p, want := range x.want {
		if why := checkServed(s, p, want, x.state[p], &refused); why != "" {
			t.Errorf("%s: partition %d: %s", where, p, why)
		}
	}
	report, err := s.Scrub(context.Background())
	if err != nil {
		t.Error(where, err)
	}
	if len(report.Damage) == 0 {
		t.Errorf("%s: not found (refused: %v)", where, refused)
	}
	if err := s.Close(); err != nil {
		t.Error(where, err)
	}
}

// checkServed reads a partition record by record, and returns what is wrong.
func checkServed(s *storage.Storage, p txn.Partition, want record.Frame, state session.Promise, refused *bool) string {
	ctx := context.Background()
	closed := false
	for _, info := range s.Replicas() {
		closed = closed || info.Partition == p && info.ClosedBy != nil
	}
	got, err := s.State(p)
	if err != nil {
		return err.Error()
	}
	got.Replica.Start = state.Replica.Start
	if !closed && fmt.Sprint(got) != fmt.Sprint(state) {
		return fmt.Sprintf("is %+v, was %+v, and takes messages", got, state)
	}
	for rec := range want.Trusted() {
		f, err := s.Read(ctx, p, rec.ID, rec.ID, 1)
		var damaged *storage.DamagedError
		switch {
		case err == nil:
			if !bytes.Equal(f, want[:f.TrustedLen()]) {
				return fmt.Sprintf("serves other bytes for %d", rec.ID)
			}
		case errors.As(err, &damaged):
			*refused = true
		default:
			return err.Error()
		}
		want = want[want.TrustedLen():]
	}
	return ""
}
