package segment

import (
	"errors"
	"fmt"
	"io/fs"

	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/base/vfs"
	"github.com/waltz-log/waltz/storage/internal/damage"
	"github.com/waltz-log/waltz/storage/internal/header"
)

// bufferMax is how many bytes Append collects before it writes them.
const bufferMax = 1 << 20

// writer is the state of the goroutine that writes the log.
type writer struct {
	positioned bool // Cut was called, so end is known
	cuts       int  // calls of Cut that may have changed a file

	end     txn.ID // last record that was written
	active  *active
	out     output  // records after end that are not yet written
	index   []byte  // index entries for out
	sampler sampler // state after out
	last    txn.ID  // last record in out

	unsynced []*active // earlier segments that are not yet synced
	written  int64     // bytes of records that were written since the last Sync
	dirDirty bool      // the folder must be synced: files were created or removed
	swept    bool      // the folder has no files of trimmed segments that Extents lacks
}

// active is a segment that is being written, or that was written and is not yet synced.
type active struct {
	first      txn.ID
	f, x       vfs.File // the segment and its index; nil while they are closed
	size       int64    // size of what was written, with the header
	entries    int      // index entries that were written
	sampler    sampler  // state after what was written
	dirty      bool     // the segment must be synced
	indexDirty bool     // the index must be synced
}

// openActive opens the files of a segment for writing, unless they are open.
func (l *Log) openActive(a *active) (err error) {
	if a.f != nil {
		return nil
	}
	if a.f, err = l.c.FS.Open(l.path(segmentName(a.first))); err != nil {
		a.f = nil
		return fmt.Errorf("open segment: %w", err)
	}
	if a.x, err = l.c.FS.Open(l.path(indexName(a.first))); err != nil {
		err = errors.Join(fmt.Errorf("open index: %w", err), a.f.Close())
		a.f, a.x = nil, nil
		return err
	}
	l.c.Files.writing.Add(1)
	return nil
}

// Append adds a frame to the end of the log. The frame must have been verified. Normally
// it begins with the record after the last one. If damage has left a gap in the log, it
// may begin at any higher ID. Append may keep the records in memory until Flush is
// called. After an error, all records above End must be appended again.
func (l *Log) Append(f record.Frame) error {
	err := l.add(f)
	if err != nil {
		l.forget()
	}
	return err
}

// forget drops the records that are not yet written.
func (l *Log) forget() {
	w := &l.w
	w.out.clear()
	w.index, w.last = w.index[:0], w.end
	if w.active != nil {
		w.sampler = w.active.sampler
	}
}

func (l *Log) add(f record.Frame) error {
	w := &l.w
	if len(f) == 0 {
		return nil
	}
	full := w.active != nil && w.active.size+int64(w.out.len()+len(f)) > l.segmentBytes() && w.active.size+int64(w.out.len()) > header.Size
	if w.active == nil || full || f.TrustedID() != w.last+1 {
		if err := l.roll(f.TrustedID()); err != nil {
			return err
		}
	}
	if w.out.len() == 0 {
		w.out.begin(w.active.size)
	}
	off := w.active.size + int64(w.out.len())
	for r := range f.Trusted() {
		if number := w.sampler.n; w.sampler.takes(off) {
			w.index = appendEntry(w.index, entry{id: r.ID, offset: off, time: r.Time}, number)
		}
		w.last = r.ID
		off += int64(record.Size(r.LockCount(), len(r.Key), len(r.Data)))
	}
	w.out.add(f)
	if w.out.len() >= bufferMax {
		return l.flush()
	}
	return nil
}

// Flush writes all records that Append has kept in memory. After an error, all records
// above End must be appended again.
func (l *Log) Flush() error {
	err := l.flush()
	if err != nil {
		l.forget()
	}
	return err
}

func (l *Log) flush() error {
	w, a := &l.w, l.w.active
	if w.out.len() == 0 {
		return nil
	}
	if err := l.openActive(a); err != nil {
		return err
	}
	if _, err := vfs.WriteLarge(a.f, w.out.bytes(), a.size); err != nil {
		return fmt.Errorf("write segment %s: %w", l.path(segmentName(a.first)), err)
	}
	if _, err := a.x.WriteAt(w.index, header.Size+int64(a.entries)*entrySize); err != nil {
		return fmt.Errorf("write index %s: %w", l.path(indexName(a.first)), err)
	}
	a.size += int64(w.out.len())
	w.written += int64(w.out.len())
	a.entries += len(w.index) / entrySize
	a.dirty, a.indexDirty = true, true
	a.sampler = w.sampler
	w.end = w.last
	w.out.clear()
	w.index = w.index[:0]
	l.publish(Extent{First: a.first, Last: w.end, Size: a.size, entries: a.entries})
	if l.c.Files.writing.Load() > writingMax {
		return errors.Join(l.syncData(a), l.close(a))
	}
	return nil
}

// writingMax is how many segments of all partitions may be open for writing. Above it, a
// segment is synced and closed after each write.
const writingMax = 2048

// publish makes the new end of a segment visible to readers.
func (l *Log) publish(e Extent) {
	e.cuts = l.w.cuts
	old := l.Extents()
	all := make([]Extent, len(old), len(old)+1)
	copy(all, old)
	if n := len(all); n > 0 && all[n-1].First == e.First {
		all[n-1] = e
	} else {
		all = append(all, e)
	}
	l.extents.Store(&all)
}

// roll writes the records in memory, and begins a new segment with the record first.
func (l *Log) roll(first txn.ID) error {
	if err := l.flush(); err != nil {
		return err
	}
	w := &l.w
	if w.active != nil {
		w.unsynced = append(w.unsynced, w.active)
		w.active = nil
	}
	a := &active{first: first, size: header.Size, dirty: true, indexDirty: true}
	l.headers.drop(first)
	w.dirDirty = true
	var err error
	if a.f, err = l.create(segmentName(first), segmentMagic, first); err != nil {
		return err
	}
	if a.x, err = l.create(indexName(first), indexMagic, first); err != nil {
		return errors.Join(err, a.f.Close())
	}
	l.c.Files.writing.Add(1)
	w.active, w.sampler, w.last = a, sampler{}, first-1
	return nil
}

// create makes a file and writes its header. If the file exists, it is left over from a
// failed attempt and is replaced.
func (l *Log) create(name, magic string, first txn.ID) (vfs.File, error) {
	name = l.path(name)
	l.c.Files.drop(name)
	if err := l.c.FS.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("remove %s: %w", name, err)
	}
	f, err := l.c.FS.Create(name)
	if err != nil {
		return nil, fmt.Errorf("create %s: %w", name, err)
	}
	if _, err := f.WriteAt(l.header(magic, first).Encode(header.Size), 0); err != nil {
		return nil, errors.Join(fmt.Errorf("write %s: %w", name, err), f.Close())
	}
	return f, nil
}

// Sync makes everything up to End durable. It syncs first the files and then the folder.
// If a sync fails, the error is a *damage.SyncError. Sync leaves out the index of the
// active segment. After a crash, missing index entries are built again from the segment.
// Sync closes files that were not written since the last Sync.
func (l *Log) Sync() error {
	w := &l.w
	for len(w.unsynced) > 0 {
		a := w.unsynced[0]
		if err := l.syncOne(a); err != nil {
			return err
		}
		w.unsynced = w.unsynced[1:]
		if err := l.close(a); err != nil {
			return err
		}
	}
	if a := w.active; a != nil {
		idle := !a.dirty || a.f == nil
		if err := l.syncData(a); err != nil {
			return err
		}
		if idle {
			if err := l.close(a); err != nil {
				return err
			}
		}
	}
	if w.dirDirty {
		if err := l.c.FS.SyncDir(l.c.Dir); err != nil {
			return fmt.Errorf("sync folder %s: %w", l.c.Dir, damage.SyncFailed(err))
		}
		w.dirDirty = false
	}
	w.written = 0
	return nil
}

// UnsyncedBytes returns how many bytes of records were written since the last Sync. Only
// the goroutine that writes may call it.
func (l *Log) UnsyncedBytes() int64 { return l.w.written }

// SyncAll is like Sync, but also syncs the segments that an earlier process has written.
func (l *Log) SyncAll() error {
	for _, e := range l.Extents() {
		name := l.path(segmentName(e.First))
		f, err := l.c.FS.Open(name)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return fmt.Errorf("open segment: %w", err)
		}
		if err := f.Datasync(); err != nil {
			return errors.Join(fmt.Errorf("sync segment %s: %w", name, &damage.SyncError{Err: err}), f.Close())
		}
		if err := f.Close(); err != nil {
			return err
		}
	}
	return l.Sync()
}

// syncOne syncs a segment and its index.
func (l *Log) syncOne(a *active) error {
	if err := l.syncData(a); err != nil || !a.indexDirty {
		return err
	}
	if err := l.openActive(a); err != nil {
		return err
	}
	if err := a.x.Datasync(); err != nil {
		return fmt.Errorf("sync index %s: %w", l.path(indexName(a.first)), &damage.SyncError{Err: err})
	}
	a.indexDirty = false
	return nil
}

func (l *Log) syncData(a *active) error {
	if !a.dirty {
		return nil
	}
	if err := l.openActive(a); err != nil {
		return err
	}
	if err := a.f.Datasync(); err != nil {
		return fmt.Errorf("sync segment %s: %w", l.path(segmentName(a.first)), &damage.SyncError{Err: err})
	}
	a.dirty = false
	return nil
}

// close closes the files of a segment, if they are open.
func (l *Log) close(a *active) error {
	if a.f == nil {
		return nil
	}
	err := errors.Join(a.f.Close(), a.x.Close())
	a.f, a.x = nil, nil
	l.c.Files.writing.Add(-1)
	return err
}

// Seal ends the active segment if it may have the given record, and makes everything
// durable. The next Append then begins a new segment.
func (l *Log) Seal(id txn.ID) error {
	if l.w.active == nil || l.w.active.first > id {
		return nil
	}
	if err := l.Flush(); err != nil {
		return err
	}
	if err := l.Sync(); err != nil {
		return err
	}
	return l.detach()
}

// Close closes the files that are open for writing. It does not sync them.
func (l *Log) Close() error {
	var err error
	if l.w.active != nil {
		err = l.close(l.w.active)
	}
	for _, a := range l.w.unsynced {
		err = errors.Join(err, l.close(a))
	}
	l.w.active, l.w.unsynced = nil, nil
	return err
}
