package vfs

import (
	"errors"
	"fmt"
)

// ErrBadSector means that the disk works, but can't read a part of a file.
var ErrBadSector = errors.New("bad sector")

// ReadFull fills p from f. It is for callers that give up for good what they can't read.
//
// A bad sector and a disk that is away for a moment cause the same errors. To tell them
// apart, ReadFull reads another block of the file after an error, and then tries again.
// Its error wraps [ErrBadSector] only if the other block could be read, and p still can't.
func ReadFull(f File, p []byte, off int64) error {
	n, err := f.ReadAt(p, off)
	if n < len(p) && Unreadable(err) && diskWorks(f) {
		if n, err = f.ReadAt(p, off); Unreadable(err) {
			err = fmt.Errorf("%w: %w", ErrBadSector, err)
		}
	}
	if n == len(p) {
		return nil
	}
	return err
}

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
