package segment

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"

	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/base/vfs"
	"github.com/waltz-log/waltz/storage/internal/damage"
	"github.com/waltz-log/waltz/storage/internal/header"
)

// Read returns records from first on, but none above last. It returns at least one
// record. It adds more as long as they fit into bytesMax and lie in the same segment.
// Read verifies every record. The caller owns the frame. If the first record is damaged,
// the error is a *damage.Error. If a later one is, Read returns the records before it
// without an error.
func (l *Log) Read(first, last txn.ID, bytesMax int) (record.Frame, error) {
	return l.ReadInto(first, last, bytesMax, nil)
}

// ReadInto is like Read, but uses buf for the frame if buf is large enough. A buffer of
// bytesMax + ReadSlack bytes is large enough, unless a single record is larger than
// bytesMax.
func (l *Log) ReadInto(first, last txn.ID, bytesMax int, buf []byte) (record.Frame, error) {
	e, ok := l.find(first)
	if !ok {
		return nil, l.missing(first)
	}
	at, next := l.seek(e, func(x entry) bool { return x.id <= first })
	r, err := l.reader(e, at, next)
	if err != nil {
		return nil, err
	}
	defer l.c.Files.release(r.f)
	r.own = buf[:0]
	return r.collect(first, min(last, e.Last), bytesMax)
}

// missing returns the error for records that are in no segment, from id on.
func (l *Log) missing(id txn.ID) error {
	d := &damage.Error{Partition: l.c.Partition, First: id, Last: id, File: l.c.Dir, Reason: "the segment file is missing"}
	for _, e := range l.Extents() {
		if e.First > id {
			d.Last = e.First - 1
			break
		}
	}
	return d
}

// unopened returns the error for a segment that can't be opened. It is a *damage.Error if
// the segment is missing or its header is damaged.
func (l *Log) unopened(e Extent, err error) error {
	if !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, header.ErrDamaged) {
		return fmt.Errorf("open segment %s: %w", l.path(segmentName(e.First)), err)
	}
	return l.damaged(e, e.First, e.Last, 0, err.Error())
}

func (l *Log) damaged(e Extent, first, last txn.ID, off int64, why string) error {
	return &damage.Error{Partition: l.c.Partition, First: first, Last: max(first, last), File: l.path(segmentName(e.First)), Offset: off, Reason: why}
}

// seek returns the position where a search in a segment can begin. It is the last index
// entry for which before is true. next is the ID of the entry after it. If the index is
// damaged, seek returns the start of the segment. It also reports the index, which is
// then rebuilt.
func (l *Log) seek(e Extent, before func(entry) bool) (at entry, next txn.ID) {
	for {
		at, next, err := l.lookup(e, before)
		if err == nil {
			return at, next
		}

		// Cut may have shortened the index since the extent was taken.
		now, exists := l.segmentAt(e.First)
		if !exists || now.cuts == e.cuts {
			l.suspectIndex(e, err)
			return at, next
		}
		e = now
	}
}

// segmentAt returns the current extent of the segment that begins with first.
func (l *Log) segmentAt(first txn.ID) (e Extent, exists bool) {
	e, found := l.find(first)
	return e, found && e.First == first
}

func (l *Log) lookup(e Extent, before func(entry) bool) (at entry, next txn.ID, err error) {
	at, next = entry{id: e.First, offset: header.Size}, e.Last+1
	f, x, err := l.openIndex(e)
	if err != nil {
		return at, next, err
	}
	defer l.c.Files.release(f)
	found, i, err := x.last(before)
	if err != nil || i < 0 {
		return at, next, err
	}
	if found.id < e.First || found.offset < header.Size {
		return at, next, errIndex
	}
	if i+1 < x.n {
		behind, err := x.entry(i + 1)
		if err != nil {
			return found, next, err
		}
		next = behind.id
	}
	return found, next, nil
}

// suspectIndex notes that an index is damaged, so that Rebuild rebuilds it. It reports
// the same index only once, and none of a segment that was cut or removed during the read.
func (l *Log) suspectIndex(e Extent, why error) {
	if now, exists := l.segmentAt(e.First); !exists || now.cuts != e.cuts {
		return
	}
	name := indexName(e.First)
	if old := l.suspect.Swap(&name); old == nil || *old != name {
		l.c.Odd(l.path(name), why.Error())
	}
}

// reader walks the records of one segment.
type reader struct {
	l    *Log
	e    Extent
	f    *openFile
	size int64  // offset where the records end
	id   txn.ID // ID of the record at off
	off  int64
	next txn.ID // ID of the next index entry; damage at off ends before it

	buf   []byte // bytes of the file from start on
	start int64
	own   []byte                // memory for buf, if it is large enough
	pace  func(bytes int) error // if not nil, called before each read
	dead  bool                  // the disk could not read a part of the file
}

// ReadSlack is how many bytes a read may need in addition to bytesMax. They hold the
// records between an index entry and the first record that the caller wants.
const ReadSlack = 2 * indexGap

// collectMax is the largest bytesMax. Larger values have the same effect.
const collectMax = 64 << 20

// record returns the record at off, verified, and its size. The record lies in the buffer
// of the reader. If the record is not in the buffer, record reads at least ahead bytes.
func (r *reader) record(ahead int) (record.Record, int, error) {
	if err := r.fill(record.HeaderSize, ahead); err != nil {
		return record.Record{}, 0, err
	}
	n := int64(binary.LittleEndian.Uint32(r.buf[r.off-r.start:]))
	if n < record.HeaderSize || n > r.size-r.off {
		return record.Record{}, 0, r.damage(fmt.Sprintf("record of %d bytes with %d left", n, r.size-r.off))
	}
	if err := r.fill(int(n), ahead); err != nil {
		return record.Record{}, 0, err
	}
	rec, size, err := record.Decode(r.buf[r.off-r.start:])
	switch {
	case err != nil:
		return rec, 0, r.damage(err.Error())
	case rec.ID != r.id || rec.Partition != r.l.c.Partition:
		return rec, 0, r.damage(fmt.Sprintf("transaction %d of partition %d in the place of %d", rec.ID, rec.Partition, r.id))
	}
	return rec, size, nil
}

// fill makes sure that n bytes from off on are in the buffer. If they are not, it reads
// them, and up to ahead bytes at once.
func (r *reader) fill(n, ahead int) error {
	if r.size-r.off < int64(n) {
		return r.damage(fmt.Sprintf("the file ends %d bytes on", r.size-r.off))
	}
	if r.off >= r.start && r.off+int64(n) <= r.start+int64(len(r.buf)) {
		return nil
	}
	want := min(int64(max(n, ahead)), r.size-r.off)
	if r.pace != nil {
		if err := r.pace(int(want)); err != nil {
			return err
		}
	}
	if int64(cap(r.own)) >= want {
		r.buf = r.own[:want]
	} else {
		r.buf = make([]byte, want)
	}
	r.start = r.off
	got, err := r.f.ReadAt(r.buf, r.off)
	if got < n && vfs.Unreadable(err) { // try again, with only the bytes that are needed
		got, err = r.f.ReadAt(r.buf[:n], r.off)
	}
	r.buf = r.buf[:got]
	switch {
	case got >= n: // an error after these bytes will come up again when they are needed
		return nil
	case errors.Is(err, io.EOF):
		return r.damage("the file is shorter than it was")
	case vfs.Unreadable(err):
		r.dead = true
		return r.damage(err.Error())
	}
	return fmt.Errorf("read segment %s at %d: %w", r.l.path(segmentName(r.e.First)), r.off, err)
}

func (r *reader) damage(why string) error {
	return r.l.damaged(r.e, r.id, r.next-1, r.off, why)
}

// collect returns the records from first to last, as far as they fit into bytesMax. The
// frame is a part of the buffer.
func (r *reader) collect(first, last txn.ID, bytesMax int) (record.Frame, error) {
	bytesMax = min(max(bytesMax, 0), collectMax)
	for r.id < first {
		_, n, err := r.record(bytesMax + ReadSlack)
		if err != nil {
			return nil, err
		}
		r.id, r.off = r.id+1, r.off+int64(n)
	}
	from := r.off
	_, n, err := r.record(bytesMax)
	if err != nil {
		return nil, err
	}
	to := from + int64(n)
	for r.id < last {
		r.id, r.off = r.id+1, to
		n = r.buffered()
		if n == 0 || to+int64(n)-from > int64(bytesMax) {
			break
		}
		if !r.whole() {
			break // the next read returns the damage
		}
		to += int64(n)
	}
	return record.Frame(r.buf[from-r.start : to-r.start]), nil
}

// whole reports whether the record at off, which must be in the buffer, is undamaged.
func (r *reader) whole() bool {
	_, _, err := r.record(0)
	return err == nil
}

// buffered returns the size of the record at off, or 0 if it is not completely in the
// buffer.
func (r *reader) buffered() int {
	b := r.buf[r.off-r.start:]
	if len(b) < record.HeaderSize {
		return 0
	}
	if n := binary.LittleEndian.Uint32(b); uint64(n) <= uint64(len(b)) {
		return int(n)
	}
	return 0
}
