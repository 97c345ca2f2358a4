package vfs

import (
	"fmt"
	"io"
	"io/fs"
	"maps"
	"sync/atomic"
	"syscall"
)

// sector is the unit that a disk writes completely or not at all.
const sector = 512

// page is the unit of the page cache, and the unit that Spoil makes unreadable.
const page = 4096

// memData is the content of a file: its current bytes, the bytes at the last sync, and
// the sectors that the next sync must write.
//
// After a failed sync, the next sync does not write these sectors. Linux does the same,
// because it marks the pages as clean (Rebello et al., "Can Applications Recover from fsync
// Failures?", ATC '20). The bytes can be read until a crash, but they become durable only if
// they are written again.
type memData struct {
	now, synced []byte
	dirty       map[int64]struct{}
	bad         map[int64]struct{} // pages that can't be read; see Spoil
	path        string             // current name
	removed     bool               // no longer counted in Mem.used
}

func (d *memData) markDirty(from, to int64) {
	if d.dirty == nil {
		d.dirty = map[int64]struct{}{}
	}
	for s := from / sector; s*sector < to; s++ {
		d.dirty[s] = struct{}{}
	}
}

// readable returns how many of n bytes from off on can be read.
func (d *memData) readable(off int64, n int) int {
	for p := off / page; len(d.bad) > 0 && p*page < off+int64(n); p++ {
		if _, bad := d.bad[p]; bad {
			return int(max(p*page-off, 0))
		}
	}
	return n
}

// mend makes the pages readable that a write replaces completely. It returns false if the
// write must fail, because it replaces only a part of an unreadable page.
func (d *memData) mend(off, end int64) bool {
	for p := range d.bad {
		switch from, to := p*page, min((p+1)*page, int64(len(d.now))); {
		case to <= off || from >= end:
		case off <= from && to <= end:
			delete(d.bad, p)
		default:
			return false
		}
	}
	return true
}

func (d *memData) sync() {
	d.synced = grow(d.synced, int64(len(d.now)))
	for s := range d.dirty {
		if s*sector < int64(len(d.now)) {
			copy(d.synced[s*sector:], d.now[s*sector:min((s+1)*sector, int64(len(d.now)))])
		}
	}
	clear(d.dirty)
}

// resize returns b with a new length. New bytes are zero.
func resize(b []byte, size int64) []byte {
	if size <= int64(len(b)) {
		return b[:size:size] // so a later call copies b, and does not bring the old bytes back
	}
	grown := make([]byte, size, max(size, int64(len(b))*5/4))
	copy(grown, b)
	return grown
}

// grow is like resize, but uses the capacity of b. It is faster for files that only grow.
func grow(b []byte, size int64) []byte {
	if size >= int64(len(b)) && size <= int64(cap(b)) {
		tail := b[len(b):size]
		clear(tail)
		return b[:size]
	}
	return resize(b, size)
}

type memFile struct {
	m      *Mem
	d      *memData
	closed atomic.Bool
}

func (f *memFile) open(op string) error {
	if f.closed.Load() {
		return &fs.PathError{Op: op, Path: f.name(), Err: fs.ErrClosed}
	}
	return nil
}

// name returns the current name of the file.
func (f *memFile) name() string {
	f.m.mu.Lock()
	defer f.m.mu.Unlock()
	return f.d.path
}

// ReadAt implements File.
func (f *memFile) ReadAt(p []byte, off int64) (int, error) {
	if err := f.open("read"); err != nil {
		return 0, err
	}
	f.m.mu.Lock()
	defer f.m.mu.Unlock()
	if err := f.m.injectedLocked(OpRead, f.d.path); err != nil {
		return 0, err
	}
	if off >= int64(len(f.d.now)) {
		return 0, io.EOF
	}
	n := copy(p, f.d.now[off:])
	if can := f.d.readable(off, n); can < n {
		return can, &fs.PathError{Op: "read", Path: f.d.path, Err: syscall.EIO}
	}
	if n < len(p) {
		return n, io.EOF
	}
	return n, nil
}

// WriteAt implements File.
func (f *memFile) WriteAt(p []byte, off int64) (int, error) {
	if err := f.open("write"); err != nil {
		return 0, err
	}
	f.m.mu.Lock()
	defer f.m.mu.Unlock()
	if err := f.m.injectedLocked(OpWrite, f.d.path); err != nil {
		return 0, err
	}
	if !f.d.mend(off, off+int64(len(p))) {
		return 0, &fs.PathError{Op: "write", Path: f.d.path, Err: syscall.EIO}
	}
	if err := f.growLocked(max(off+int64(len(p)), int64(len(f.d.now)))); err != nil {
		return 0, err
	}
	copy(f.d.now[off:], p)
	f.d.markDirty(off, off+int64(len(p)))
	return len(p), nil
}

// growLocked sets a new length, which must not be below the current one.
func (f *memFile) growLocked(size int64) error {
	old := int64(len(f.d.now))
	if size == old {
		return nil
	}
	if !f.d.removed {
		if f.m.limit >= 0 && f.m.used+size-old > f.m.limit {
			return &fs.PathError{Op: "write", Path: f.d.path, Err: fmt.Errorf("%d of %d bytes used: %w", f.m.used, f.m.limit, syscall.ENOSPC)}
		}
		f.m.used += size - old
	}
	f.d.now = grow(f.d.now, size)
	f.d.markDirty(old, size)
	return nil
}

// Truncate implements File.
func (f *memFile) Truncate(size int64) error {
	if err := f.open("truncate"); err != nil {
		return err
	}
	f.m.mu.Lock()
	defer f.m.mu.Unlock()
	if err := f.m.injectedLocked(OpTruncate, f.d.path); err != nil {
		return err
	}
	old := int64(len(f.d.now))
	if size >= old {
		return f.growLocked(size)
	}
	if !f.d.removed {
		f.m.used -= old - size
	}
	f.d.now = resize(f.d.now, size)
	maps.DeleteFunc(f.d.bad, func(p int64, _ struct{}) bool { return p*page >= size })
	f.d.markDirty(size, old)
	return nil
}

// Sync implements File.
func (f *memFile) Sync() error { return f.sync(OpSync) }

// Datasync implements File.
func (f *memFile) Datasync() error { return f.sync(OpDatasync) }

func (f *memFile) sync(op Op) error {
	if err := f.open(string(op)); err != nil {
		return err
	}
	f.m.callHook(op, f.name())
	f.m.mu.Lock()
	defer f.m.mu.Unlock()
	if err := f.m.injectedLocked(op, f.d.path); err != nil {
		clear(f.d.dirty)
		return err
	}
	f.d.sync()
	return nil
}

// Size implements File.
func (f *memFile) Size() (int64, error) {
	f.m.mu.Lock()
	defer f.m.mu.Unlock()
	return int64(len(f.d.now)), nil
}

// Close implements File. A second call returns an error, as with a real file.
func (f *memFile) Close() error {
	if f.closed.Swap(true) {
		return &fs.PathError{Op: "close", Path: f.name(), Err: fs.ErrClosed}
	}
	f.m.mu.Lock()
	defer f.m.mu.Unlock()
	f.m.open--
	return nil
}
