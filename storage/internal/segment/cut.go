package segment

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/storage/internal/damage"
	"github.com/waltz-log/waltz/storage/internal/header"
)

// Cut removes all records above end. The next Append continues there. Call Cut once after
// Open, with the last record that the journal knows to be synced, and then for every
// truncation.
//
// The error is a *damage.Error if the segments end before end, or if the record at end
// can't be read. Then the damaged segment stays as it is, and the log continues after end
// in a new segment. After any other error, call Cut again.
func (l *Log) Cut(end txn.ID) error {
	if l.w.end == end && l.w.active != nil {
		return nil
	}
	l.w.positioned = true
	l.w.cuts++
	if err := l.detach(); err != nil {
		return err
	}
	for all := l.Extents(); len(all) > 0 && all[len(all)-1].First > end; all = l.Extents() {
		if err := l.removeLast(all); err != nil {
			return err
		}
	}
	if err := l.removeBegun(end); err != nil {
		return err
	}
	l.w.end, l.w.last = end, end
	if end == txn.None {
		return nil
	}
	return l.cutLast(end)
}

// Hide is Cut for a log that is only read: readers no longer see the records above end, but no file
// changes. It returns the index of the last segment, which a crash may have left incomplete, or "".
func (l *Log) Hide(end txn.ID) (index string) {
	rest := slices.DeleteFunc(slices.Clone(l.Extents()), func(e Extent) bool { return e.First > end })
	if n := len(rest); n > 0 {
		rest[n-1].Last, index = end, l.path(indexName(rest[n-1].First))
	}
	l.extents.Store(&rest)
	return index
}

// detach syncs and closes the active segment, and drops the records that are not yet
// written.
func (l *Log) detach() error {
	w := &l.w
	w.out.clear()
	w.index = w.index[:0]
	if w.active == nil {
		return nil
	}
	err := l.syncOne(w.active)
	err = errors.Join(err, l.close(w.active))
	w.active = nil
	return err
}

// removeLast removes the last segment. It hides the segment from readers before it
// deletes the files.
func (l *Log) removeLast(all []Extent) error {
	rest, first := slices.Clone(all[:len(all)-1]), all[len(all)-1].First
	l.extents.Store(&rest)
	l.w.dirDirty = true
	if err := l.closeUnsynced(first); err != nil {
		return err
	}
	return l.removeFiles(first)
}

// closeUnsynced closes a segment that is about to be removed, if it waits for its sync.
func (l *Log) closeUnsynced(first txn.ID) error {
	// A segment that was cut and then filled again is there twice.
	for i := 0; i < len(l.w.unsynced); {
		a := l.w.unsynced[i]
		if a.first != first {
			i++
			continue
		}
		l.w.unsynced = slices.Delete(l.w.unsynced, i, i+1)
		if err := l.close(a); err != nil {
			return err
		}
	}
	return nil
}

// removeBegun removes segments above end that have no records and are not in Extents. They
// are left over when the disk becomes full just after a segment was created. If they
// stayed, an earlier segment could grow past the IDs in their names. The next Open would
// then take them for the end of the log.
func (l *Log) removeBegun(end txn.ID) error {
	names, err := l.c.FS.List(l.c.Dir)
	if err != nil {
		return fmt.Errorf("list segments in %s: %w", l.c.Dir, err)
	}
	for _, name := range names {
		first, ok := parseName(name)
		if !ok || first <= end {
			continue
		}
		l.w.dirDirty = true
		if err := l.removeFiles(first); err != nil {
			return err
		}
	}
	return nil
}

func (l *Log) removeFiles(first txn.ID) error {
	l.headers.drop(first)
	for _, name := range []string{indexName(first), segmentName(first)} {
		err := l.c.FS.Remove(l.path(name))
		l.c.Files.drop(l.path(name))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("remove %s: %w", l.path(name), err)
		}
	}
	return nil
}

// cutLast cuts the last segment after the record end, and makes it the active segment.
func (l *Log) cutLast(end txn.ID) error {
	all := l.Extents()
	if len(all) == 0 {
		return &damage.Error{Partition: l.c.Partition, First: 0, Last: end, File: l.c.Dir, Reason: "its segments are missing"}
	}
	e := all[len(all)-1]
	e.Last, e.Size, e.entries = end, 0, -1
	found, err := l.locate(e, end)
	if err != nil {
		l.publish(Extent{First: e.First, Last: end, entries: -1}) // reads find the same damage
		return err
	}
	a := &active{first: e.First, size: found.size, entries: found.sampler.n, sampler: found.sampler, dirty: true, indexDirty: true}
	if !found.whole {
		if err := l.writeIndex(e, found); err != nil {
			return err
		}
	}

	// The extent shrinks before the files, so that a reader can tell a truncation from damage.
	l.publish(Extent{First: e.First, Last: end, Size: a.size, entries: a.entries})
	if err := l.shorten(segmentName(e.First), a.size); err != nil {
		return err
	}
	if err := l.shorten(indexName(e.First), header.Size+int64(a.entries)*entrySize); err != nil {
		return err
	}
	l.w.active, l.w.sampler = a, a.sampler
	return nil
}

// shorten cuts a file to the given size, if it is longer.
func (l *Log) shorten(name string, size int64) error {
	f, err := l.c.FS.Open(l.path(name))
	if err != nil {
		return fmt.Errorf("open %s: %w", l.path(name), err)
	}
	now, err := f.Size()
	if err == nil && now > size {
		err = f.Truncate(size)
	}
	if err = errors.Join(err, f.Close()); err != nil {
		return fmt.Errorf("cut %s: %w", l.path(name), err)
	}
	return nil
}

// located says where the records of a segment end, and how its index should look.
type located struct {
	size    int64
	sampler sampler
	whole   bool   // the index on disk is right
	index   []byte // the right entries, if whole is false
}

// locate finds the offset where the record end ends. It uses the index as far as the
// index is right, and reads the records after that.
func (l *Log) locate(e Extent, end txn.ID) (located, error) {
	known, odd := l.entries(e, end)
	at := entry{id: e.First, offset: header.Size}
	if n := len(known); n > 0 {
		at = known[n-1]
	}
	r, err := l.reader(e, at, end+1)
	if err != nil {
		return located{}, err
	}
	defer l.c.Files.release(r.f)
	found := located{sampler: sampler{n: len(known)}, whole: true}
	if len(known) > 0 {
		found.sampler.next = at.offset + indexGap
	}
	for ; r.id <= end; r.id++ {
		rec, n, err := r.record(bufferMax)
		if damage.Is(err) && !r.dead && len(known) > 0 && r.off == at.offset {
			return l.locateWithout(e, end) // the index may be wrong
		}
		if err != nil {
			return located{}, err
		}
		if found.sampler.takes(r.off) {
			known, found.whole = append(known, entry{id: r.id, offset: r.off, time: rec.Time}), false
		}
		r.off += int64(n)
	}
	found.size = r.off
	if odd != nil {
		l.c.Odd(l.path(indexName(e.First)), odd.Error())
	}
	if found.whole = found.whole && odd == nil; !found.whole {
		for i, x := range known {
			found.index = appendEntry(found.index, x, i)
		}
	}
	return found, nil
}

// locateWithout is like locate, but removes the index and reads the whole segment.
func (l *Log) locateWithout(e Extent, end txn.ID) (located, error) {
	name := l.path(indexName(e.First))
	l.c.Files.drop(name)
	if err := l.c.FS.Remove(name); err != nil {
		return located{}, fmt.Errorf("remove %s: %w", name, err)
	}
	return l.locate(e, end)
}

// entries returns the index entries of a segment up to the record end. The error says
// what is wrong with the index. The entries before the error are still returned. It is
// not an error if the index is missing, ends too early or has zeros in it. A crash can
// cause this, because the index is not synced while its segment is being written.
func (l *Log) entries(e Extent, end txn.ID) ([]entry, error) {
	f, err := l.c.FS.Open(l.path(indexName(e.First)))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return nil, err
	}
	b := make([]byte, size)
	if n, err := f.ReadAt(b, 0); n < len(b) {
		return nil, err
	}
	if len(b) < header.Size || unwritten(b[:header.Size]) {
		return nil, nil
	}
	if err := l.checkHeader(f, indexMagic, e.First); err != nil {
		return nil, err
	}
	b = b[header.Size:]
	var all []entry
	for i := 0; len(b) >= entrySize; i, b = i+1, b[entrySize:] {
		x, err := decodeEntry(b, i)
		if err != nil && !unwritten(b[:entrySize]) {
			return all, err
		}
		if err != nil || x.id > end {
			break
		}
		if x.id < e.First || x.offset < header.Size {
			return nil, errIndex
		}
		all = append(all, x)
	}
	return all, nil
}

// unwritten reports whether all bytes are zeros.
func unwritten(b []byte) bool { return len(bytes.Trim(b, "\x00")) == 0 }

// writeIndex writes the index of a segment again. After a crash in between, the index
// ends too early and is written again.
func (l *Log) writeIndex(e Extent, found located) error {
	l.w.dirDirty = true
	f, err := l.create(indexName(e.First), indexMagic, e.First)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(found.index, header.Size)
	return errors.Join(err, f.Close())
}

// Rebuild replaces the index that a reader has found damaged. If there is none, it does
// nothing.
func (l *Log) Rebuild() error {
	name := l.suspect.Load()
	if name == nil {
		return nil
	}
	all := l.Extents()
	i := slices.IndexFunc(all, func(e Extent) bool { return indexName(e.First) == *name })
	if i < 0 {
		l.suspect.Store(nil) // its segment was removed
		return nil
	}
	if a := l.w.active; a != nil && a.first == all[i].First {
		return l.rebuildActive(*name)
	}
	if err := l.rebuildSealed(all[i]); err != nil {
		return err
	}
	l.suspect.CompareAndSwap(name, nil)
	return nil
}

// rebuildActive rebuilds the index of the active segment. It removes the index and then
// opens the segment again, as Cut does.
func (l *Log) rebuildActive(name string) error {
	end := l.w.end
	if err := l.detach(); err != nil {
		return err
	}
	l.c.Files.drop(l.path(name))
	if err := l.c.FS.Remove(l.path(name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := l.cutLast(end); err != nil && !damage.Is(err) { // reads will report the damage
		return err
	}
	l.suspect.Store(nil)
	return nil
}

// rebuildSealed reads a segment and replaces its index. If a record can't be read, the
// index ends there. Later records can then only be found by reading the segment.
func (l *Log) rebuildSealed(e Extent) error {
	r, err := l.reader(e, entry{id: e.First, offset: header.Size}, e.Last+1)
	if err != nil {
		return err
	}
	defer l.c.Files.release(r.f)
	var entries []byte
	var s sampler
	for ; r.id <= e.Last; r.id++ {
		var rec record.Record
		var n int
		if rec, n, err = r.record(bufferMax); err != nil {
			break
		}
		if number := s.n; s.takes(r.off) {
			entries = appendEntry(entries, entry{id: r.id, offset: r.off, time: rec.Time}, number)
		}
		r.off += int64(n)
	}
	if err != nil && !damage.Is(err) {
		return err
	}
	return l.replaceIndex(e.First, entries)
}

func (l *Log) replaceIndex(first txn.ID, entries []byte) error {
	temp, name := l.path(indexName(first)+".tmp"), indexName(first)
	f, err := l.create(name+".tmp", indexMagic, first)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(entries, header.Size)
	if err == nil {
		err = f.Sync()
	}
	if err = errors.Join(err, f.Close()); err != nil {
		return fmt.Errorf("rebuild index %s: %w", temp, err)
	}
	l.c.Files.drop(l.path(name))
	if err := l.c.FS.Rename(temp, l.path(name)); err != nil {
		return fmt.Errorf("rebuild index %s: %w", l.path(name), err)
	}
	l.c.Files.drop(l.path(name))
	l.w.dirDirty = true
	return nil
}
