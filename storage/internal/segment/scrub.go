package segment

import (
	"context"
	"errors"
	"fmt"

	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/base/vfs"
	"github.com/waltz-log/waltz/storage/internal/damage"
	"github.com/waltz-log/waltz/storage/internal/header"
)

// Pass says which part of a log to scrub.
type Pass struct {
	From, Last txn.ID // Scrub begins with the segment that has the record From
	// Start is the local start. Records below it are not counted, but Found may be called for them.
	Start txn.ID
	// Found is called for each damaged range of records. Required.
	Found func(error)
	// Pace is called before each read, with the number of bytes. It may wait, to limit
	// the speed. If it returns an error, the pass ends. If it is nil, Scrub reads at full
	// speed.
	Pace func(bytes int) error
	// Passed is called after each segment, with the first ID after it, and the number and
	// size of its undamaged records. May be nil.
	Passed func(next txn.ID, records, bytes int64)
}

// Scrub reads and verifies all records of a pass, and the indexes. A damaged index is
// reported, and rebuilt later, as after a normal read. Damage is not an error of Scrub.
func (l *Log) Scrub(ctx context.Context, p Pass) (records, bytes int64, err error) {
	p.From = max(p.From, p.Start)
	next := p.From
	for _, e := range l.Extents() {
		if e.First > p.Last {
			break
		}
		if e.Last < p.From {
			continue
		}
		if e.First > next {
			p.Found(l.missing(next))
		}
		next = e.Last + 1
		n, size, err := l.scrubOne(ctx, e, min(p.Last, e.Last), p)
		records, bytes = records+n, bytes+size
		if err != nil {
			return records, bytes, err
		}
		if p.Passed != nil {
			p.Passed(min(p.Last, e.Last)+1, n, size)
		}
	}
	if next <= p.Last {
		p.Found(&damage.Error{Partition: l.c.Partition, First: next, Last: p.Last, File: l.c.Dir, Reason: "the segment file is missing"})
	}
	return records, bytes, nil
}

// scrubBuffer is how many bytes a scrub reads at once.
const scrubBuffer = 256 << 10

func (l *Log) scrubOne(ctx context.Context, e Extent, last txn.ID, p Pass) (records, bytes int64, err error) {
	found := p.Found
	r, err := l.reader(e, entry{id: e.First, offset: header.Size}, e.Last+1)
	if vfs.Unreadable(err) {
		err = l.damaged(e, e.First, e.Last, 0, err.Error())
	}
	if err != nil {
		return 0, 0, tell(err, found)
	}
	r.own, r.pace = make([]byte, 0, scrubBuffer), p.Pace
	defer l.c.Files.release(r.f)
	if err := l.checkSegment(r.f, e.First); err != nil {
		found(l.unopened(e, err))
	}
	x := l.openScrub(e)
	defer x.close()
	var s sampler
	for r.id <= last {
		if err := ctx.Err(); err != nil {
			return records, bytes, context.Cause(ctx)
		}
		rec, n, err := r.record(scrubBuffer)
		if err != nil {
			x.skip = true
			if more, err := l.passDamage(r, found); err != nil || !more {
				return records, bytes, err
			}
			continue
		}
		if number := s.n; s.takes(r.off) {
			x.check(number, entry{id: r.id, offset: r.off, time: rec.Time})
		}
		if r.id >= p.Start {
			records++
			bytes += int64(n)
		}
		r.id, r.off = r.id+1, r.off+int64(n)
	}
	if last == e.Last {
		x.end(s.n)
	}
	return records, bytes, nil
}

// passDamage reports the damage at the position of the reader. It then moves the reader
// to the next index entry. If there is none, it returns false, since it can't find the
// records after the damage.
func (l *Log) passDamage(r *reader, found func(error)) (more bool, err error) {
	next, ok := l.behind(r)
	if ok {
		r.next = next.id
	}
	if _, _, err := r.record(scrubBuffer); err != nil {
		if err := tell(err, found); err != nil {
			return false, err
		}
	}
	if ok {
		r.id, r.off, r.next = next.id, next.offset, r.e.Last+1
	}
	return ok, nil
}

// behind returns the first index entry after the position of the reader.
func (l *Log) behind(r *reader) (entry, bool) {
	_, next, err := l.lookup(r.e, func(x entry) bool { return x.offset <= r.off })
	if err != nil || next <= r.id || next > r.e.Last {
		return entry{}, false
	}
	at, _, err := l.lookup(r.e, func(x entry) bool { return x.id <= next })
	return at, err == nil && at.id == next && at.offset > r.off
}

// tell calls found if err is damage. It returns all other errors.
func tell(err error, found func(error)) error {
	if damage.Is(err) {
		found(err)
		return nil
	}
	return err
}

// indexScrub compares the index of a segment with the records of the segment.
type indexScrub struct {
	l   *Log
	e   Extent
	f   *openFile
	x   index
	bad bool
	// skip is true after damaged records, since it is not known which index entry comes
	// next.
	skip bool
}

func (l *Log) openScrub(e Extent) *indexScrub {
	s := &indexScrub{l: l, e: e}
	f, x, err := l.openIndex(e)
	if err != nil {
		s.fail(err)
		return s
	}
	s.f, s.x = f, x
	if err := l.checkHeader(f, indexMagic, e.First); err != nil {
		s.fail(err)
	}
	return s
}

func (s *indexScrub) fail(err error) {
	if !s.bad {
		s.bad = true
		s.l.suspectIndex(s.e, err)
	}
}

func (s *indexScrub) check(number int, want entry) {
	if s.bad || s.skip {
		return
	}
	got, err := s.x.entry(number)
	if err == nil && got != want {
		err = errors.Join(errIndex, fmt.Errorf("entry %d is %v, the segment says %v", number, got, want))
	}
	if err != nil {
		s.fail(err)
	}
}

// end checks the number of entries in the index.
func (s *indexScrub) end(n int) {
	if !s.bad && !s.skip && s.x.n != n {
		s.fail(fmt.Errorf("%w: %d entries, the segment has %d", errIndex, s.x.n, n))
	}
}

func (s *indexScrub) close() {
	if s.f != nil {
		s.l.c.Files.release(s.f)
	}
}

// Survey reads the segments from the local start on. It calls whole for each undamaged record,
// and damaged for each damaged range, which may begin below start. The log may have an unknown end.
func (l *Log) Survey(ctx context.Context, start txn.ID, whole func(*record.Record), damaged func(*damage.Error)) error {
	next := start
	found := func(err error) {
		if d, ok := errors.AsType[*damage.Error](err); ok {
			damaged(d)
		}
	}
	all := l.Extents()
	for i, e := range all {
		if e.First > next {
			found(l.missing(next))
		}
		if i == len(all)-1 {
			e.Last = damage.Unknown - 1 // read to the end of the file
		}
		if e.Last < start {
			continue
		}
		r, err := l.reader(e, entry{id: e.First, offset: header.Size}, e.Last+1)
		if err != nil {
			if !damage.Is(err) {
				return err
			}
			found(err)
			continue
		}
		err = l.surveyOne(ctx, r, start, whole, found)
		next = max(r.id, e.First, start)
		l.c.Files.release(r.f)
		if err != nil {
			return err
		}
	}
	return nil
}

func (l *Log) surveyOne(ctx context.Context, r *reader, start txn.ID, whole func(*record.Record), found func(error)) error {
	r.own = make([]byte, 0, scrubBuffer)
	for r.id <= r.e.Last && r.off < r.size {
		if err := ctx.Err(); err != nil {
			return context.Cause(ctx)
		}
		rec, n, err := r.record(scrubBuffer)
		if err != nil {
			if more, err := l.passDamage(r, found); err != nil || !more {
				return err
			}
			continue
		}
		if rec.ID >= start {
			whole(&rec)
		}
		r.id, r.off = r.id+1, r.off+int64(n)
	}
	return nil
}
