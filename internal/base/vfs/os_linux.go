package vfs

import (
	"errors"
	"fmt"
	"os"
	"sync/atomic"
	"syscall"

	"golang.org/x/sys/unix"
)

// unreadable has the errors for which Unreadable is true: a failed read of the disk, and
// the errors of ext4 and XFS when their own data is damaged.
var unreadable = [...]syscall.Errno{syscall.EIO, syscall.ENODATA, syscall.EBADMSG, syscall.EUCLEAN}

func datasync(f *os.File) error {
	for {
		if err := unix.Fdatasync(int(f.Fd())); !errors.Is(err, unix.EINTR) {
			return err
		}
	}
}

// direct opens the file a second time. With O_DSYNC, each write is its own sync. This saves
// a call, and one wait for the disk.
func (f osFile) direct() File {
	if disk, err := f.openDirect(unix.O_DSYNC); err == nil {
		return &directFile{osFile: f, disk: disk}
	}
	return f
}

// openDirect opens the file again, for reads and writes past the page cache. It does so through
// /proc, since the file may have been renamed. It fails if the file system can't do this,
// or if /proc is missing.
func (f osFile) openDirect(flags int) (*os.File, error) {
	again := fmt.Sprintf("/proc/self/fd/%d", f.Fd())
	for {
		fd, err := unix.Open(again, unix.O_RDWR|unix.O_DIRECT|unix.O_CLOEXEC|flags, 0)
		switch {
		case err == nil:
			return os.NewFile(uintptr(fd), f.Name()), nil
		case !errors.Is(err, unix.EINTR):
			return nil, err
		}
	}
}

// readUncached reads whole, aligned blocks from the disk. If the file system has no direct
// reads, it uses the page cache.
func (f osFile) readUncached(p []byte, off int64) (n int, err error) {
	disk, err := f.openDirect(0)
	if err == nil {
		defer disk.Close()
		n, err = disk.ReadAt(p, off)
	}
	if errors.Is(err, unix.EINVAL) || errors.Is(err, unix.ENOENT) {
		return f.ReadAt(p, off)
	}
	return n, err
}

// largeMin is the size from which on writeLarge goes past the page cache. Smaller writes are
// cheaper through the cache, which combines them.
const largeMin = 64 << 10

// writeLarge writes the whole blocks directly to the disk. The parts of blocks before and after
// them go through the cache, so the file always has its exact length. The direct handle is open
// only for one write, because thousands of files may be open for writing, and most of them get
// no large writes.
func (f osFile) writeLarge(p []byte, off int64) (int, error) {
	from := min(int(-off&(Block-1)), len(p))
	to := from + (len(p)-from)&^(Block-1)
	if to-from < largeMin || !aligned(p[from:to]) {
		return f.WriteAt(p, off)
	}
	disk, err := f.openDirect(0)
	if err != nil {
		return f.WriteAt(p, off)
	}
	defer disk.Close()
	n, err := f.WriteAt(p[:from], off)
	if err != nil {
		return n, err
	}
	n, err = disk.WriteAt(p[from:to], off+int64(from))
	if errors.Is(err, unix.EINVAL) { // the disk needs a larger alignment
		n, err = f.WriteAt(p[from:to], off+int64(from))
	}
	if err != nil {
		return from + n, err
	}
	n, err = f.WriteAt(p[to:], off+int64(to))
	return to + n, err
}

// directFile writes whole blocks past the page cache, and does everything else through
// the cache. The kernel keeps both consistent.
type directFile struct {
	osFile
	disk    *os.File    // the same file, opened for writes past the cache
	cached  atomic.Bool // there are writes through the cache that were not synced
	refused atomic.Bool // the disk needs a larger alignment, so all writes use the cache
}

// WriteAt implements File.
func (f *directFile) WriteAt(p []byte, off int64) (int, error) {
	if off%Block != 0 || !aligned(p) || f.refused.Load() {
		return f.writeCached(p, off)
	}
	n, err := f.disk.WriteAt(p, off)
	if errors.Is(err, unix.EINVAL) {
		f.refused.Store(true)
		return f.writeCached(p, off)
	}
	return n, err
}

func (f *directFile) writeCached(p []byte, off int64) (int, error) {
	f.cached.Store(true)
	return f.osFile.WriteAt(p, off)
}

func (f *directFile) isDirect() bool { return !f.refused.Load() }

// Sync implements File.
func (f *directFile) Sync() error {
	f.cached.Store(false)
	return f.osFile.Sync()
}

// Datasync implements File. It has nothing to do if all writes were direct.
func (f *directFile) Datasync() error {
	if !f.cached.Swap(false) {
		return nil
	}
	return f.osFile.Datasync()
}

// Close implements File.
func (f *directFile) Close() error { return errors.Join(f.disk.Close(), f.osFile.Close()) }
