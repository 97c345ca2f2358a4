package segment

import (
	"encoding/binary"
	"errors"
	"io"
	"sort"

	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/base/vfs"
	"github.com/waltz-log/waltz/storage/internal/header"
)

const (
	indexMagic = "WALTZIDX"
	entrySize  = 32
	indexGap   = 4096 // bytes of a segment between two entries, at least
)

// entry is one entry of an index.
type entry struct {
	id     txn.ID
	offset int64
	time   txn.Timestamp
}

func appendEntry(b []byte, e entry, number int) []byte {
	le, start := binary.LittleEndian, len(b)
	b = le.AppendUint64(b, uint64(e.id))
	b = le.AppendUint64(b, uint64(e.offset))
	b = le.AppendUint64(b, uint64(e.time))
	b = le.AppendUint32(b, uint32(number))
	return le.AppendUint32(b, record.Checksum(b[start:]))
}

var errIndex = errors.New("index is damaged")

func decodeEntry(b []byte, number int) (entry, error) {
	le := binary.LittleEndian
	if len(b) < entrySize || le.Uint32(b[24:]) != uint32(number) || le.Uint32(b[28:]) != record.Checksum(b[:28]) {
		return entry{}, errIndex
	}
	return entry{id: txn.ID(le.Uint64(b)), offset: int64(le.Uint64(b[8:])), time: txn.Timestamp(le.Uint64(b[16:]))}, nil
}

// index reads entries from an index file. It does not keep them in memory, because a
// lookup reads only about a dozen.
type index struct {
	f vfs.File
	n int // entries
}

func (x index) entry(i int) (entry, error) {
	b := make([]byte, entrySize)
	if n, err := x.f.ReadAt(b, header.Size+int64(i)*entrySize); err != nil && (!errors.Is(err, io.EOF) || n < entrySize) {
		if errors.Is(err, io.EOF) {
			return entry{}, errIndex
		}
		return entry{}, err
	}
	return decodeEntry(b, i)
}

// last returns the last entry for which before is true, and its number. The function
// before must be true for the first entries and false for all others. If it is true for
// none, the number is -1.
func (x index) last(before func(entry) bool) (e entry, number int, err error) {
	n := sort.Search(x.n, func(i int) bool {
		if err != nil {
			return true
		}
		var probe entry
		probe, err = x.entry(i)
		return err != nil || !before(probe)
	})
	if err != nil || n == 0 {
		return entry{}, -1, err
	}
	e, err = x.entry(n - 1)
	return e, n - 1, err
}

// sampler decides which records get an entry in the index. Its choice depends only on the
// bytes of the segment. So a rebuilt index is the same as the first one.
type sampler struct {
	n    int   // number of entries so far
	next int64 // the first record from this offset on gets the next entry
}

// takes reports whether the record at this offset gets an entry. If so, it counts the
// entry.
func (s *sampler) takes(offset int64) bool {
	if offset < s.next {
		return false
	}
	s.n++
	s.next = offset + indexGap
	return true
}
