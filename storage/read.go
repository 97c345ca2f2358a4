package storage

import (
	"context"
	"errors"
	"fmt"
	"runtime"

	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/session"
	"github.com/waltz-log/waltz/storage/internal/replicas"
	"github.com/waltz-log/waltz/storage/internal/segment"
)

// Read returns records from first on, but none above last. It returns at least one record,
// however large, and more if they fit into bytesMax. It may return fewer than would fit. To
// get the rest, call Read again with the next ID. Read returns only durable records, and
// verifies each of them. The caller owns the frame. Errors: [ErrOutOfRange],
// [ErrTrimmed], [*DamagedError], [ErrNoReplica], [ErrOutOfService].
func (s *Storage) Read(ctx context.Context, p txn.Partition, first, last txn.ID, bytesMax int) (record.Frame, error) {
	return s.ReadInto(ctx, p, first, last, bytesMax, nil)
}

// ReadSlack is how many bytes longer than bytesMax a buffer for ReadInto should be.
const ReadSlack = segment.ReadSlack

// ReadInto is like Read, but large reads need no new memory, because the caller passes a
// buffer. If the buffer is large enough, the frame is a part of it. A buffer of bytesMax +
// ReadSlack bytes is large enough, unless a single record is larger than bytesMax.
func (s *Storage) ReadInto(ctx context.Context, p txn.Partition, first, last txn.ID, bytesMax int, buf []byte) (record.Frame, error) {
	f, err := s.read(ctx, p, first, last, bytesMax, buf)
	if err != nil {
		return nil, fmt.Errorf("read transaction %d of partition %d: %w", first, p, err)
	}
	return f, nil
}

func (s *Storage) read(ctx context.Context, p txn.Partition, first, last txn.ID, bytesMax int, buf []byte) (record.Frame, error) {
	r, err := s.serves(p)
	if err != nil {
		return nil, err
	}
	return s.readReplica(ctx, r, first, last, bytesMax, buf)
}

// serves returns the replica of a partition if it may be read.
func (s *Storage) serves(p txn.Partition) (*replica, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.servesLocked(p)
}

func (s *Storage) readReplica(ctx context.Context, r *replica, first, last txn.ID, bytesMax int, buf []byte) (record.Frame, error) {
	for {
		if err := ctx.Err(); err != nil {
			return nil, context.Cause(ctx)
		}
		w, err := s.locate(r, first, last, bytesMax)
		if err != nil {
			return nil, err
		}
		f, err := s.readFrom(ctx, r, w, bytesMax, buf)
		replicas.Release(w.chunks)
		if s.moved(r, w.moves, w.cuts, err) {
			continue // the records were moved to segments, cut or trimmed during the read
		}
		if err != nil {
			s.noteDamage(r, err, func() bool { return r.Moves != w.moves })
			return nil, s.untrimmed(r, err)
		}
		return f, nil
	}
}

// untrimmed returns the error of a read without the trimmed records that its damage begins with.
func (s *Storage) untrimmed(r *replica, err error) error {
	d, ok := errors.AsType[*DamagedError](err)
	if !ok {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if part := r.Untrimmed(d); part != nil && part != d {
		return part
	}
	return err
}

// where says where records are. If chunks is empty, they are in segments. Otherwise the reader
// must release the chunks.
type where struct {
	first, last txn.ID
	chunks      []replicas.Chunk
	moves, cuts uint64
}

// locate finds out where records are. It returns only those that are durable and not
// damaged.
func (s *Storage) locate(r *replica, first, last txn.ID, bytesMax int) (where, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if first >= 0 && first < r.Now.Start {
		return where{}, &session.TrimmedError{Partition: r.Now.Partition, Start: r.Now.Start}
	}
	if first < 0 || last < first || first > r.Now.Last {
		if d, _ := r.DamageAt(first); d != nil {
			return where{}, d
		}
		if d := r.ClosedBy; d != nil && d.First <= first && first <= d.Last {
			return where{}, d // the journal may have lost this record
		}
		return where{}, fmt.Errorf("to %d, of %d to %d: %w", last, r.Now.Start, r.Now.Last, ErrOutOfRange)
	}
	d, bad := r.DamageAt(first)
	if d != nil {
		return where{}, d
	}
	w := where{first: first, last: min(last, r.Now.Last, bad-1), moves: r.Moves, cuts: r.Cuts}
	if first <= r.InSegments {
		w.last = min(w.last, r.InSegments)
		return w, nil
	}
	from := r.Find(first)
	to, size := from, 0
	for ; to < len(r.Tail) && r.Tail[to].First <= w.last && size < bytesMax+1; to++ {
		c := r.Tail[to]
		if c.Frame == nil {
			size += c.Len
		} else {
			size += len(replicas.Cut(c.Frame, max(first, c.First), c.Last))
		}
	}
	if from == to {
		return where{}, fmt.Errorf("of %d to %d: %w", r.Now.Start, r.Now.Last, ErrOutOfRange)
	}
	w.chunks = replicas.Hold(r.Tail[from:to])
	return w, nil
}

func (s *Storage) readFrom(ctx context.Context, r *replica, w where, bytesMax int, buf []byte) (record.Frame, error) {
	if len(w.chunks) == 0 {
		return s.readSegment(ctx, r, w, bytesMax, buf)
	}
	all := record.Frame(buf[:0]) // a copy, since the memory of the chunks will be used again
	for i, c := range w.chunks {
		f, err := s.frame(r.Now.Partition, c)
		if err != nil {
			if i > 0 {
				break // the next read returns the error
			}
			return nil, err
		}
		f = replicas.Cut(f, max(w.first, c.First), min(w.last, c.Last))
		n := replicas.Fit(f, bytesMax-len(all))
		if i == 0 {
			n = max(n, f.TrustedLen())
		}
		all = append(all, f[:n]...)
		if n < len(f) {
			break
		}
	}
	return all, nil
}

// bulkRead is the smallest bytesMax of a large read. Large reads wait for their turn.
const bulkRead = 128 << 10

// readSegment reads from segments. Large reads come from replicas, subscribers and views
// that catch up. They keep the disk and the processors so busy that appends would have to
// wait. So only a few large reads run at the same time, and they leave a processor free.
func (s *Storage) readSegment(ctx context.Context, r *replica, w where, bytesMax int, buf []byte) (record.Frame, error) {
	if bytesMax >= bulkRead {
		runtime.Gosched() // without it, a busy reader would keep its processor for 10 ms
		select {
		case s.bulk <- struct{}{}:
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
		defer func() { <-s.bulk }()
	}
	return r.log.ReadInto(w.first, w.last, bytesMax, buf)
}

// moved reports whether a read must be repeated. It must be repeated if records were cut
// since it began. If it has failed, it must also be repeated if records were moved.
func (s *Storage) moved(r *replica, moves, cuts uint64, err error) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return r.Cuts != cuts || err != nil && r.Moves != moves
}

// At returns the ID of the first record whose timestamp is t or later. If there is none, it
// returns the ID after the last record. It searches from the local start on, so the ID is never
// below that. It returns the same errors as Read.
func (s *Storage) At(ctx context.Context, p txn.Partition, t txn.Timestamp) (txn.ID, error) {
	id, err := s.at(ctx, p, t)
	if err != nil {
		return txn.None, fmt.Errorf("find %v in partition %d: %w", t.Time(), p, err)
	}
	return id, nil
}

func (s *Storage) at(ctx context.Context, p txn.Partition, t txn.Timestamp) (txn.ID, error) {
	r, err := s.serves(p)
	if err != nil {
		return txn.None, err
	}
	for {
		if err := ctx.Err(); err != nil {
			return txn.None, context.Cause(ctx)
		}
		s.mu.Lock()
		moves, cuts, inSegments, tail := r.Moves, r.Cuts, r.InSegments, replicas.Hold(r.Tail)
		start := r.Now.Start
		s.mu.Unlock()
		id, err := r.log.At(t, start, inSegments)
		if err == nil && id > inSegments {
			id, err = s.atTail(p, t, id, tail)
		}
		replicas.Release(tail)
		if s.moved(r, moves, cuts, err) {
			continue
		}
		return id, err
	}
}

// atTail returns the ID of the first record in tail from next on whose timestamp is t or later. If
// there is none, it returns the ID after the last record. If tail is empty, it returns next.
func (s *Storage) atTail(p txn.Partition, t txn.Timestamp, next txn.ID, tail []replicas.Chunk) (txn.ID, error) {
	for _, c := range tail {
		f, err := s.frame(p, c)
		if err != nil {
			return txn.None, err
		}
		for rec := range replicas.Cut(f, max(c.First, next), c.Last).Trusted() {
			if rec.Time >= t {
				return rec.ID, nil
			}
			next = rec.ID + 1
		}
	}
	return next, nil
}

// State returns the same as Open, but the replica promises nothing. Everything in the
// answer is durable.
func (s *Storage) State(p txn.Partition) (session.Promise, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	r, err := s.replicaLocked(p)
	if err != nil {
		return session.Promise{}, err
	}
	return r.Now.Promise(), nil
}
