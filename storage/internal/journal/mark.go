package journal

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io/fs"
	"path"

	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/vfs"
)

// The mark, little endian:
//
//	offset size
//	     0    8  magic "WALTZMRK"
//	     8    8  number of the file
//	    16    8  offset of the end of the last synced group
//	    24    4  CRC-32C of bytes 0..24
//	    28    4  zero
const (
	// MarkName is the name of the mark's file.
	MarkName  = "synced"
	markMagic = "WALTZMRK"
	markSize  = 32
)

// mark is the position where the last synced group ends.
type mark struct {
	file uint64
	end  int64
}

func (m mark) encode() []byte {
	b := make([]byte, 0, markSize)
	b = append(b, markMagic...)
	b = binary.LittleEndian.AppendUint64(b, m.file)
	b = binary.LittleEndian.AppendUint64(b, uint64(m.end))
	return binary.LittleEndian.AppendUint64(b, uint64(record.Checksum(b)))
}

// covers reports whether this position lies before the mark, so that its bytes were synced.
func (m mark) covers(file uint64, offset int64) bool {
	return m.file > file || m.file == file && m.end > offset
}

func decodeMark(b []byte) (mark, bool) {
	if len(b) != markSize || string(b[:8]) != markMagic ||
		binary.LittleEndian.Uint64(b[24:]) != uint64(record.Checksum(b[:24])) {
		return mark{}, false
	}
	return mark{file: binary.LittleEndian.Uint64(b[8:]), end: int64(binary.LittleEndian.Uint64(b[16:]))}, true
}

// markState says what readMark has found.
type markState uint8

const (
	markWhole markState = iota
	markMissing
	markDamaged
)

// readMark reads the mark. If the file is damaged or missing, the state says so, and the
// mark is zero. An empty file and a file of zeros are not damaged: a power cut leaves
// them behind if the mark was new.
func readMark(fsys vfs.FS, dir string) (m mark, state markState, err error) {
	for range 3 { // an error of the disk may be temporary
		if m, state, err = readMarkOnce(fsys, dir); state != markDamaged {
			break
		}
	}
	return m, state, err
}

func readMarkOnce(fsys vfs.FS, dir string) (m mark, state markState, err error) {
	f, err := fsys.Open(path.Join(dir, MarkName))
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return mark{}, markMissing, nil
	case vfs.Unreadable(err):
		return mark{}, markDamaged, nil
	case err != nil:
		return mark{}, markDamaged, err
	}
	defer f.Close() // only read
	b := make([]byte, markSize)
	n, err := f.ReadAt(b, 0)
	m, whole := decodeMark(b[:n])
	if !whole && (vfs.Unreadable(err) || len(bytes.Trim(b, "\x00")) > 0) {
		return mark{}, markDamaged, nil
	}
	return m, markWhole, nil
}

// openMark opens the mark for writing. It replaces a damaged file, because a file that
// can't be read can usually not be written either.
func openMark(fsys vfs.FS, dir string) (vfs.File, error) {
	name := path.Join(dir, MarkName)
	_, state, err := readMark(fsys, dir)
	if err != nil {
		return nil, err
	}
	if state == markDamaged {
		if err := fsys.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) { // a disk with errors may have hidden that
			return nil, err
		}
	}
	if state != markWhole {
		return fsys.Create(name)
	}
	return fsys.Open(name)
}
