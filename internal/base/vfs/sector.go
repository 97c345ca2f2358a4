package vfs

import (
	"errors"
	"fmt"
)

// ErrBadSector means that the disk works, but can't read a part of a file.
var ErrBadSector = errors.New("bad sector")

// ReadFull fills p from f. It is for callers that discard what they can't read.
//
// A bad sector and a short outage of the disk cause the same errors. To tell them apart,
// ReadFull tries several times, and checks after each error that the disk can still read
// some block of the file. The error wraps [ErrBadSector] only if it always could.
func ReadFull(f File, p []byte, off int64) (err error) {
	for range tries {
		var n int
		if n, err = f.ReadAt(p, off); n == len(p) {
			return nil
		}
		if !Unreadable(err) || !diskWorks(f) {
			return err
		}
	}
	return fmt.Errorf("%w: %w", ErrBadSector, err)
}

// tries is how often a read must fail before its sector counts as bad.
const tries = 3

// probes is how many blocks diskWorks tries. On a failing disk, each try may take seconds.
const probes = 8

// diskWorks reports whether the disk can read one of a few blocks, which are spread over f. It
// reads past the page cache if the file system can, because the cache answers without the disk.
func diskWorks(f File) bool {
	size, err := f.Size()
	if err != nil {
		return false
	}
	read := f.ReadAt
	if u, can := f.(interface {
		readUncached(p []byte, off int64) (int, error)
	}); can {
		read = u.readUncached
	}
	block := Aligned(Block)[:Block]
	for off := int64(0); off < size; off += (size/Block/probes + 1) * Block {
		if n, _ := read(block, off); n > 0 {
			return true
		}
	}
	return false
}
