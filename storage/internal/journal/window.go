package journal

import (
	"errors"

	"github.com/waltz-log/waltz/internal/base/vfs"
)

const windowSize = 1 << 20

// window reads a file forward in large pieces.
type window struct {
	f     vfs.File
	size  int64
	start int64
	buf   []byte
	// lost is called for each block with a bad sector. Such a block is treated as
	// zeros. Zeros are never a group, so the checksums and the mark show what was lost.
	lost func(offset int64, why error)
}

// at returns n bytes of the file, or fewer at its end. The next call may overwrite them.
func (w *window) at(off int64, n int) ([]byte, error) {
	if off < w.start || off+int64(n) > w.start+int64(len(w.buf)) {
		want := min(int64(max(n, windowSize)), w.size-off)
		if int64(cap(w.buf)) < want {
			w.buf = make([]byte, want)
		}
		w.start, w.buf = off, w.buf[:want]
		if err := w.read(w.buf, off); err != nil {
			w.buf = w.buf[:0]
			return nil, err
		}
	}
	b := w.buf[off-w.start:]
	return b[:min(n, len(b))], nil
}

// read fills b from the file. If the disk can't read all of it at once, read continues
// block by block.
func (w *window) read(b []byte, off int64) error {
	n, err := w.f.ReadAt(b, off)
	if n == len(b) {
		return nil
	}
	if !vfs.Unreadable(err) {
		return err
	}
	for n &^= Block - 1; n < len(b); n += Block {
		block := b[n:min(n+Block, len(b))]
		switch err := vfs.ReadFull(w.f, block, off+int64(n)); {
		case errors.Is(err, vfs.ErrBadSector):
			clear(block)
			w.lost(off+int64(n), err)
		case err != nil:
			return err
		}
	}
	return nil
}
