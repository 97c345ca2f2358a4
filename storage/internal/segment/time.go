package segment

import (
	"sort"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/storage/internal/header"
)

// At returns the ID of the first record whose timestamp is t or later. It searches the records
// from start to last, and returns last + 1 if there is none. It reads about a dozen index entries
// and a few KiB of records.
func (l *Log) At(t txn.Timestamp, start, last txn.ID) (txn.ID, error) {
	all := l.between(start, last)
	if len(all) == 0 {
		return last + 1, nil
	}
	var err error
	later := all[1:] // the first record of all[0] may be trimmed
	i := sort.Search(len(later), func(i int) bool {
		if err != nil {
			return true
		}
		var began txn.Timestamp
		began, err = l.began(later[i])
		return began >= t
	})
	if err != nil {
		return txn.None, err
	}
	return l.within(all[i], t, start, min(last, all[i].Last))
}

// began returns the timestamp of the first record of a segment.
func (l *Log) began(e Extent) (txn.Timestamp, error) {
	r, err := l.reader(e, entry{id: e.First, offset: header.Size}, e.Last+1)
	if err != nil {
		return 0, err
	}
	defer l.c.Files.release(r.f)
	rec, _, err := r.record(0)
	return rec.Time, err
}

// within searches the records of one segment from start to last.
func (l *Log) within(e Extent, t txn.Timestamp, start, last txn.ID) (txn.ID, error) {
	// Just after a truncation, the segment still has records above last.
	at, next := l.seek(e, func(x entry) bool { return x.id <= last && (x.time < t || x.id <= start) })
	r, err := l.reader(e, at, next)
	if err != nil {
		return txn.None, err
	}
	defer l.c.Files.release(r.f)
	for ; r.id <= last; r.id++ {
		rec, n, err := r.record(2 * indexGap)
		if err != nil {
			return txn.None, err
		}
		if rec.Time >= t && rec.ID >= start {
			break
		}
		r.off += int64(n)
	}
	return r.id, nil
}

// reader opens a segment, to read its records from the index entry at. next is the ID of
// the index entry after it. The caller must release the file of the reader.
func (l *Log) reader(e Extent, at entry, next txn.ID) (*reader, error) {
	f, err := l.open(e.First)
	if err != nil {
		return nil, l.unopened(e, err)
	}
	size, err := e.size(f)
	if err != nil {
		l.c.Files.release(f)
		return nil, err
	}
	return &reader{l: l, e: e, f: f, size: size, id: at.id, off: at.offset, next: next}, nil
}
