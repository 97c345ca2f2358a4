package segment

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"sort"
	"strings"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/storage/internal/damage"
	"github.com/waltz-log/waltz/storage/internal/header"
)

// BytesMin is the smallest limit for the size of a segment.
const BytesMin = 4 << 10

// LimitSegments sets a lower size for segments than Config.Bytes. 0 means no such limit.
func (l *Log) LimitSegments(bytes int64) { l.limit.Store(bytes) }

// segmentBytes returns the size at which the next segment begins.
func (l *Log) segmentBytes() int64 {
	if limit := l.limit.Load(); limit > 0 {
		return min(l.c.Bytes, max(limit, BytesMin))
	}
	return l.c.Bytes
}

// Trim removes the segments that have only records below start, which the journal must have
// synced. end is as for Cut. If it is below start, Trim removes all segments, and the log continues
// after end. Trim needs no room on the disk. After an error, call it again.
func (l *Log) Trim(start, end txn.ID) error {
	if start <= 0 {
		return nil
	}
	keep := damage.Unknown
	if end < start {
		if err := l.dropAll(end); err != nil {
			return err
		}
	} else {
		if err := l.dropBelow(start); err != nil {
			return err
		}
		keep = start
		if all := l.Extents(); len(all) > 0 {
			keep = min(start, all[0].First)
		}
	}
	return l.sweep(keep)
}

// dropAll hides all segments from readers, and closes their files without a sync.
func (l *Log) dropAll(end txn.ID) error {
	w := &l.w
	if len(l.Extents()) > 0 || w.active != nil {
		w.swept = false
		l.extents.Store(new([]Extent))
		l.sizes.Clear()
	}
	err := l.Close()
	w.positioned = true
	w.end = end
	l.forget()
	return err
}

// dropBelow hides the segments below start from readers, and closes their files without a sync.
// The last segment always stays: before Cut, its end is not known.
func (l *Log) dropBelow(start txn.ID) error {
	all := l.Extents()
	n := sort.Search(max(len(all)-1, 0), func(i int) bool { return all[i].Last >= start })
	if n == 0 {
		return nil
	}
	// After Adopt, an old segment may have the only durable copy of records above the start.
	if l.w.dirDirty {
		if err := l.c.FS.SyncDir(l.c.Dir); err != nil {
			return fmt.Errorf("sync folder %s: %w", l.c.Dir, damage.SyncFailed(err))
		}
	}
	rest := slices.Clone(all[n:])
	l.extents.Store(&rest)
	l.w.swept = false
	var err error
	for _, e := range all[:n] {
		l.sizes.Delete(e)
		err = errors.Join(err, l.closeUnsynced(e.First))
	}
	return err
}

// sweep deletes the files of all segments that begin below keep. It lists the folder, because a
// crash may have left an index without its segment. The files of a Rewrite stay.
func (l *Log) sweep(keep txn.ID) error {
	if l.w.swept {
		return nil
	}
	names, err := l.c.FS.List(l.c.Dir)
	if err != nil {
		return fmt.Errorf("list segments in %s: %w", l.c.Dir, err)
	}
	for _, name := range names {
		digits, _, _ := strings.Cut(name, ".")
		first, ok := parseName(digits + segmentSuffix)
		if !ok || first >= keep || !isPart(name, first) {
			continue
		}
		l.w.dirDirty = true
		l.headers.drop(first)
		err := l.c.FS.Remove(l.path(name))
		l.c.Files.drop(l.path(name))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("remove %s: %w", l.path(name), err)
		}
	}
	l.w.swept = true
	return nil
}

// isPart reports whether a file belongs to the segment that begins with first.
func isPart(name string, first txn.ID) bool {
	return name == segmentName(first) || strings.TrimSuffix(name, ".tmp") == indexName(first)
}

// between returns the segments that have records from first to last.
func (l *Log) between(first, last txn.ID) []Extent {
	if last < first {
		return nil
	}
	all := l.Extents()
	all = all[:sort.Search(len(all), func(i int) bool { return all[i].First > last })]
	return all[sort.Search(len(all), func(i int) bool { return all[i].Last >= first }):]
}

// skipTo moves a reader forward to the record id. If damage is in the way, it moves the reader to
// the next record that can be found, or past the end of the segment.
func (l *Log) skipTo(r *reader, id txn.ID) error {
	if r.id < id {
		at, _ := l.seek(r.e, func(x entry) bool { return x.id <= id })
		r.id = at.id
		r.off = at.offset
	}
	for r.id < id {
		_, n, err := r.record(ReadSlack)
		if err == nil {
			r.id++
			r.off += int64(n)
			continue
		}
		if !damage.Is(err) {
			return err
		}
		next, ok := l.behind(r)
		if !ok {
			r.id = r.e.Last + 1
			break
		}
		r.id = next.id
		r.off = next.offset
	}
	return nil
}

// Suffix returns a record from start on, such that the records from it to last have at least so
// many bytes. It is the latest such record that has an index entry. If there is none, Suffix
// returns start. So a damaged index makes the suffix longer, never shorter.
func (l *Log) Suffix(start, last txn.ID, bytes int64) txn.ID {
	all := l.between(start, last)
	for i, e := range slices.Backward(all) {
		size := e.Size
		switch {
		case e.Last > last:
			at, _ := l.seek(e, func(x entry) bool { return x.id <= last+1 })
			size = at.offset
		case size == 0:
			size = l.fileBytes(e, i < len(all)-1)
		}
		if size-header.Size >= bytes {
			at, _ := l.seek(e, func(x entry) bool { return x.offset <= size-bytes })
			return max(at.id, start)
		}
		bytes -= max(size-header.Size, 0)
	}
	return start
}
