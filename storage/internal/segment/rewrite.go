package segment

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/base/vfs"
	"github.com/waltz-log/waltz/storage/internal/damage"
	"github.com/waltz-log/waltz/storage/internal/header"
)

// rewriteSuffix is the end of the file names of a Rewrite.
const rewriteSuffix = ".repair"

// Mend has the functions that Rewrite needs to repair a segment.
type Mend struct {
	// Right reports whether this is the right record for its ID. Rewrite calls it for each
	// undamaged record on the disk.
	Right func(*record.Record) bool
	// Fetch returns the right records from first on. It must return at least one record,
	// and none above last.
	Fetch func(ctx context.Context, first, last txn.ID) (record.Frame, error)
}

// Rewrite is a repaired copy of a segment. It has files of its own, which nobody reads
// until Adopt puts them in the place of the old segment. If segments were missing, a
// Rewrite fills the gap and may have several files.
type Rewrite struct {
	First, Last    txn.ID // the records that it has
	Records, Bytes int64  // number and size of the records that were fetched
	Header         bool   // the header of the old segment is damaged
	Trims          bool   // the old segment begins with trimmed records, which the Rewrite lacks

	old   Extent // the old segment; its size is -1 if there is none
	parts []part
}

// part is one segment of a Rewrite.
type part struct {
	first, last txn.ID
	size        int64
	entries     int
}

// Files returns the number of segments in w.
func (w *Rewrite) Files() int { return len(w.parts) }

// ErrMoved: the log was changed since the Rewrite was begun.
var ErrMoved = errors.New("segments have changed meanwhile")

// Moved reports whether Adopt has failed because the log was changed since the Rewrite
// was begun. The caller may then start again with a new Rewrite.
func Moved(err error) bool { return errors.Is(err, ErrMoved) }

// Rewrite makes a repaired copy of the segment that has the record id, or should have it.
// It copies the records that are undamaged and right, and fetches the others. start is the
// local start of the log, and end is its end. The copy has no record below start.
//
// Rewrite changes nothing in the log itself. The new files are synced when it returns.
// Nobody may write to the segment at the same time, so call Seal before. The caller must
// pass the result to Adopt or to Discard, unless there is an error.
func (l *Log) Rewrite(ctx context.Context, id, start, end txn.ID, m Mend) (*Rewrite, error) {
	w := &rewriter{l: l, m: m, rw: l.piece(id, start, end)}
	err := w.run(ctx)
	if err == nil {
		return w.rw, nil
	}
	return nil, errors.Join(fmt.Errorf("repair segment %s: %w", l.path(segmentName(w.rw.First)), err), w.abandon())
}

// piece returns the range of records to rewrite: the segment that should have the record
// id, or the whole gap if there is no such segment.
func (l *Log) piece(id, start, end txn.ID) *Rewrite {
	if e, ok := l.find(id); ok {
		return &Rewrite{First: max(e.First, start), Last: min(e.Last, end), Trims: e.First < start, old: e}
	}
	w := &Rewrite{First: start, Last: end, old: Extent{Size: -1}}
	for _, e := range l.Extents() {
		if e.Last < id {
			w.First = max(e.Last+1, start)
		}
		if e.First > id {
			w.Last = min(w.Last, e.First-1)
			break
		}
	}
	return w
}

// rewriter writes a Rewrite.
type rewriter struct {
	l    *Log
	m    Mend
	rw   *Rewrite
	from *reader // the old segment; nil if it can't be read at all; may be past next
	max  int64   // size of a file; when it is reached, the next file begins

	f, x    vfs.File // the segment that is being written, and its index
	first   txn.ID   // first record of f
	next    txn.ID   // next record to write
	size    int64    // bytes that were written to f
	entries int      // index entries that were written to x
	buf     []byte
	index   []byte
	sampler sampler
}

func (w *rewriter) run(ctx context.Context) error {
	w.max, w.next = w.l.segmentBytes(), w.rw.First
	if err := w.openOld(); err != nil {
		return err
	}
	if w.from != nil {
		defer w.l.c.Files.release(w.from.f)
		if err := w.l.skipTo(w.from, w.next); err != nil {
			return err
		}
	}
	for w.next <= w.rw.Last {
		if err := ctx.Err(); err != nil {
			return context.Cause(ctx)
		}
		if err := w.step(ctx); err != nil {
			return err
		}
	}
	return w.finish()
}

// openOld opens the old segment, if there is one that can be read.
func (w *rewriter) openOld() error {
	if w.rw.old.Size < 0 {
		return nil
	}
	e := w.rw.old
	r, err := w.l.reader(e, entry{id: e.First, offset: header.Size}, w.rw.Last+1)
	if damage.Is(err) || vfs.Unreadable(err) { // missing or unreadable: fetch all records
		return nil
	}
	if err != nil {
		return err
	}
	r.own = make([]byte, 0, bufferMax)
	w.from, w.max = r, max(w.max, r.size)
	w.rw.Header = w.l.headers.has(e.First)
	return nil
}

// step copies one record from the old segment. If it can't be read or is not the right
// one, step fetches it.
func (w *rewriter) step(ctx context.Context) error {
	if w.from != nil && w.from.id == w.next {
		rec, n, err := w.from.record(bufferMax)
		if err == nil && w.m.Right(&rec) {
			raw := w.from.buf[w.from.off-w.from.start:][:n]
			return w.add(&rec, raw)
		}
		if err != nil && !damage.Is(err) {
			return err
		}
	}
	return w.fetch(ctx)
}

// fetch gets new records, up to the next index entry of the old segment. The new records
// have the same size as the damaged ones. So step can continue in the old segment after
// them.
func (w *rewriter) fetch(ctx context.Context) error {
	last := w.rw.Last
	if w.from != nil && w.from.id > w.next {
		last = min(last, w.from.id-1)
	} else if w.from != nil {
		if e, ok := w.l.behind(w.from); ok {
			last = min(last, e.id-1)
		}
	}
	f, err := w.m.Fetch(ctx, w.next, last)
	if err != nil {
		return err
	}
	for rec := range f.Trusted() {
		n := f.TrustedLen()
		w.rw.Records, w.rw.Bytes = w.rw.Records+1, w.rw.Bytes+int64(n)
		if err := w.add(&rec, f[:n]); err != nil {
			return err
		}
		f = f[n:]
	}
	return nil
}

// add writes one record.
func (w *rewriter) add(rec *record.Record, raw []byte) error {
	at := w.size + int64(len(w.buf))
	if w.f == nil || at+int64(len(raw)) > w.max && at > header.Size {
		if err := w.roll(); err != nil {
			return err
		}
		at = w.size
	}
	if number := w.sampler.n; w.sampler.takes(at) {
		w.index = appendEntry(w.index, entry{id: rec.ID, offset: at, time: rec.Time}, number)
	}
	w.buf = append(w.buf, raw...)
	w.next++
	if w.from != nil && w.from.id == rec.ID {
		w.from.id, w.from.off = w.from.id+1, w.from.off+int64(len(raw))
	}
	if len(w.buf) >= bufferMax {
		return w.flush()
	}
	return nil
}

func (w *rewriter) flush() error {
	if _, err := w.f.WriteAt(w.buf, w.size); err != nil {
		return err
	}
	if _, err := w.x.WriteAt(w.index, header.Size+int64(w.entries)*entrySize); err != nil {
		return err
	}
	w.size += int64(len(w.buf))
	w.entries += len(w.index) / entrySize
	w.buf, w.index = w.buf[:0], w.index[:0]
	return nil
}

// roll finishes a file and begins the next one.
func (w *rewriter) roll() error {
	if w.f != nil {
		if err := w.finish(); err != nil {
			return err
		}
	}
	w.first, w.size, w.entries, w.sampler = w.next, header.Size, 0, sampler{}
	var err error
	if w.f, err = w.l.create(segmentName(w.first)+rewriteSuffix, segmentMagic, w.first); err != nil {
		return err
	}
	w.x, err = w.l.create(indexName(w.first)+rewriteSuffix, indexMagic, w.first)
	return err
}

// finish syncs and closes the current segment and its index. The names are not durable yet.
func (w *rewriter) finish() error {
	if err := w.flush(); err != nil {
		return err
	}
	for _, f := range []vfs.File{w.f, w.x} {
		if err := f.Sync(); err != nil {
			return &damage.SyncError{Err: err}
		}
	}
	w.rw.parts = append(w.rw.parts, part{first: w.first, last: w.next - 1, size: w.size, entries: w.entries})
	err := errors.Join(w.f.Close(), w.x.Close())
	w.f, w.x = nil, nil
	return err
}

// abandon closes and removes the new files.
func (w *rewriter) abandon() error {
	var err error
	for _, f := range []vfs.File{w.f, w.x} {
		if f != nil {
			err = errors.Join(err, f.Close())
		}
	}
	w.rw.parts = append(w.rw.parts, part{first: w.first}) // the current file, if there is one
	return errors.Join(err, w.l.Discard(w.rw))
}

// Discard removes the files of a Rewrite.
func (l *Log) Discard(w *Rewrite) error {
	var all error
	for _, p := range w.parts {
		for _, name := range []string{segmentName(p.first), indexName(p.first)} {
			if err := l.c.FS.Remove(l.path(name + rewriteSuffix)); err != nil && !errors.Is(err, fs.ErrNotExist) {
				all = errors.Join(all, err)
			}
		}
	}
	return all
}

// Adopt replaces the old segment with a Rewrite. This is durable when Adopt returns. If
// the old segment was changed since the Rewrite was begun, Adopt fails with [ErrMoved].
//
// Adopt renames one file after the other. It begins with the last new segment, and renames
// each index before its segment. The first new segment comes last, because it replaces the
// old one. So after a crash in between, every record is in the old segment or in a new one.
// If the Rewrite lacks trimmed records, the old segment stays for them until the next Trim.
func (l *Log) Adopt(w *Rewrite) error {
	if !l.still(w) {
		return fmt.Errorf("adopt segment %s: %w", l.path(segmentName(w.First)), ErrMoved)
	}
	for _, p := range slices.Backward(w.parts) {
		for _, name := range []string{indexName(p.first), segmentName(p.first)} {
			l.w.dirDirty = true
			if err := l.c.FS.Rename(l.path(name+rewriteSuffix), l.path(name)); err != nil {
				return fmt.Errorf("replace %s: %w", l.path(name), err)
			}
			l.c.Files.drop(l.path(name))
		}
		l.headers.drop(p.first)
		l.place(Extent{First: p.first, Last: p.last, Size: p.size, entries: p.entries})
	}
	return l.Sync()
}

// still reports whether the old segment is unchanged since the Rewrite was begun.
func (l *Log) still(w *Rewrite) bool {
	first := w.First
	if w.Trims {
		first = w.old.First
	}
	if a := l.w.active; a != nil && a.first >= first && a.first <= w.Last {
		return false
	}
	for _, e := range l.Extents() {
		if e.First <= w.Last && e.Last >= w.First {
			return w.old.Size >= 0 && e.First == w.old.First && e.Last == w.old.Last
		}
	}
	return w.old.Size < 0
}

// place makes a new segment visible to readers. It replaces the segment with the same
// first record. If there is none, the segment before the new one ends where the new one
// begins.
func (l *Log) place(e Extent) {
	all := slices.Clone(l.Extents())
	i := slices.IndexFunc(all, func(x Extent) bool { return x.Last >= e.First })
	switch {
	case i < 0:
		all = append(all, e)
	case all[i].First == e.First:
		all[i] = e
	case all[i].First > e.First:
		all = slices.Insert(all, i, e)
	default:
		all[i].Last = e.First - 1
		all = slices.Insert(all, i+1, e)
	}
	l.extents.Store(&all)
}

// Prefix reads the log from its local start, and returns the last record before the first one
// that is damaged or not right. It reads no record above last.
func (l *Log) Prefix(ctx context.Context, start, last txn.ID, right func(*record.Record) bool) (txn.ID, error) {
	end := start - 1
	for _, e := range l.between(start, last) {
		if e.First > end+1 {
			break
		}
		to, err := l.prefixOf(ctx, e, end+1, min(e.Last, last), right)
		if err != nil {
			return txn.None, err
		}
		if end = to; end < min(e.Last, last) {
			break
		}
	}
	return end, nil
}

func (l *Log) prefixOf(ctx context.Context, e Extent, first, last txn.ID, right func(*record.Record) bool) (txn.ID, error) {
	r, err := l.reader(e, entry{id: e.First, offset: header.Size}, e.Last+1)
	if err != nil {
		return first - 1, tell(err, func(error) {})
	}
	defer l.c.Files.release(r.f)
	r.own = make([]byte, 0, bufferMax)
	if err := l.skipTo(r, first); err != nil || r.id > first {
		return first - 1, err
	}
	for r.id <= last {
		if err := ctx.Err(); err != nil {
			return txn.None, context.Cause(ctx)
		}
		rec, n, err := r.record(bufferMax)
		if err != nil || !right(&rec) {
			return r.id - 1, tell(err, func(error) {})
		}
		r.id, r.off = r.id+1, r.off+int64(n)
	}
	return last, nil
}
