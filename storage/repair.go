package storage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/session"
	"github.com/waltz-log/waltz/storage/internal/journal"
	"github.com/waltz-log/waltz/storage/internal/replicas"
	"github.com/waltz-log/waltz/storage/internal/segment"
)

// Source reads records of a partition from another replica. It must return the record
// first, and may return more, up to last. Each record must have its data. A frame from
// [Storage.Read] is suitable. Repair verifies every record.
//
// Only one goroutine at a time calls the source. From call to call, first grows, unless the
// log was truncated. The source must return when ctx ends. Each call may reuse the memory
// of the frame that the last call has returned.
type Source func(ctx context.Context, first, last txn.ID) (record.Frame, error)

// Repair says which records to repair.
type Repair struct {
	Partition txn.Partition
	// First and Last are the range of records to check and repair. If Last is 0 or below
	// First, all records that are known to be damaged are repaired.
	First, Last txn.ID
	// Committed is the last transaction that the caller knows to be committed, for example
	// from the server of the partition. The replica itself may know less. Only records that
	// one of them knows to be committed are repaired. Zero or less means that the caller
	// knows nothing.
	Committed txn.ID
}

// Repaired says what Repair did.
type Repaired struct {
	Partition txn.Partition
	Records   int64           // records taken from the source
	Bytes     int64           // size of these records
	Segments  int             // segments replaced
	Left      []*DamagedError // damage that is still there
}

// Repair replaces damaged records with the records of another replica. The repair is
// durable when Repair returns. Appends and reads continue while it runs.
//
// Trimmed records are neither checked nor asked for.
//
// Repair reads the segments that have damaged records, and asks the source for the records
// that it can't read. It forgets damage to records that it can read after all. If from is
// nil, Repair does only that, and returns an error if there are records that it can't read.
//
// The new records are the same as those that were lost. An ID and a stamp together name one
// record for ever. The replica still knows the stamp of each lost record, from its session
// map ([session.Map]). So Repair takes a record only if its checksum and its stamp are
// right, and refuses others with [ErrOtherRecords]. If records are not known to be
// committed, it leaves them damaged, repairs the others, and returns [ErrNotCommitted].
//
// If the journal has lost a part of the replica, Repair returns [ErrNeedsReset]. Other
// errors are [ErrNoReplica], [ErrFull], [ErrClosed], [ErrFailed], and those of the source.
//
// A crash does no harm. Repair writes each new segment beside the old one, syncs it and
// renames it over the old one. Then the journal records that the damage is gone. After a
// crash in between, the storage may still refuse records that are already repaired.
func (s *Storage) Repair(ctx context.Context, m Repair, from Source) (Repaired, error) {
	j := &repair{s: s, m: m, from: from, done: Repaired{Partition: m.Partition}}
	err := j.run(ctx)
	if err != nil {
		err = fmt.Errorf("repair replica of partition %d: %w", m.Partition, err)
	}
	return j.done, err
}

// repair is one call of Repair.
type repair struct {
	s    *Storage
	m    Repair
	from Source
	r    *replica
	done Repaired

	// The state of the replica when the current piece was begun.
	start     txn.ID // the local start
	end       txn.ID // last record in segments
	cuts      uint64
	committed txn.ID
	stamps    session.Map
}

func (j *repair) run(ctx context.Context) error {
	ctx, end, err := j.s.administer(ctx, j.m.Partition)
	if err != nil {
		return err
	}
	defer end()
	ranges, err := j.ranges()
	if err != nil {
		return err
	}
	for _, d := range ranges {
		if err = errors.Join(err, j.mend(ctx, d.First, d.Last)); err != nil && !errors.Is(err, ErrNotCommitted) {
			break
		}
	}
	j.s.mu.Lock()
	j.done.Left = slices.Clone(j.r.Damage)
	j.s.mu.Unlock()
	j.tell(err)
	return err
}

func (j *repair) tell(err error) {
	done := []any{"partition", int(j.m.Partition), "records", j.done.Records, "segments", j.done.Segments, "damage_left", len(j.done.Left)}
	if err != nil {
		j.s.o.Logger.Warn("replica was not repaired", append(done, "error", err)...)
		return
	}
	j.s.o.Logger.Info("replica repaired", done...)
}

// ranges returns the ranges of records to check, in order.
func (j *repair) ranges() ([]DamagedError, error) {
	j.s.mu.Lock()
	defer j.s.mu.Unlock()
	var err error
	if j.r, err = j.s.assignedLocked(j.m.Partition, 0); err != nil {
		return nil, err
	}
	if j.r.ClosedBy != nil {
		return nil, fmt.Errorf("%w: %w", ErrNeedsReset, j.r.ClosedBy)
	}
	if j.m.Last > 0 && j.m.First <= j.m.Last {
		return []DamagedError{{First: max(j.m.First, 0), Last: j.m.Last}}, nil
	}
	var all []DamagedError
	for _, d := range j.r.Damage {
		all = append(all, *d)
	}
	for _, first := range j.r.log.DamagedHeaders() {
		first = max(first, j.r.Now.Start)
		all = append(all, DamagedError{First: first, Last: first})
	}
	slices.SortFunc(all, func(a, b DamagedError) int { return cmp.Compare(a.First, b.First) })
	return all, nil
}

// mend repairs the segments that have the records first to last, one after the other.
func (j *repair) mend(ctx context.Context, first, last txn.ID) (all error) {
	for first <= last {
		next, err := j.piece(ctx, first)
		switch {
		case segment.Moved(err):
			continue // the log was truncated or trimmed at the same time
		case errors.Is(err, ErrNotCommitted):
			all = errors.Join(all, err)
		case err != nil:
			return errors.Join(all, err)
		}
		if next <= first {
			break // the other records are not in segments
		}
		first = next
	}
	return all
}

// piece repairs the segment that has the record id, and returns the first ID after that
// segment. If the record is trimmed, piece only returns the local start.
func (j *repair) piece(ctx context.Context, id txn.ID) (next txn.ID, err error) {
	s, r := j.s, j.r
	if err := j.prepare(ctx, id); err != nil {
		return 0, s.diskError(ctx, err)
	}
	if id < j.start {
		return j.start, nil
	}
	if id > j.end {
		return id, nil
	}
	asked := error(nil)
	w, err := r.log.Rewrite(ctx, id, j.start, j.end, segment.Mend{
		Right: func(rec *record.Record) bool { return rec.Stamp == j.stamps.StampAt(rec.ID) },
		Fetch: func(ctx context.Context, first, last txn.ID) (f record.Frame, err error) {
			f, asked = j.fetch(ctx, first, last)
			return f, asked
		},
	})
	if asked != nil && s.startOf(r) > j.start {
		return 0, segment.ErrMoved // the source need not have what was trimmed meanwhile
	}
	if asked != nil {
		return j.behind(id), asked
	}
	if err != nil {
		return 0, s.diskError(ctx, err)
	}
	if err := j.adopt(ctx, w); err != nil {
		return 0, errors.Join(s.diskError(ctx, err), r.log.Discard(w))
	}
	return w.Last + 1, j.clear(ctx, w)
}

// behind returns the first ID after the segment that should have the record id.
func (j *repair) behind(id txn.ID) txn.ID {
	for _, e := range j.r.log.Extents() {
		if e.Last >= id && e.First <= id {
			return e.Last + 1
		}
		if e.First > id {
			return e.First
		}
	}
	return j.end + 1
}

// prepare writes everything to segments, and seals the segment that has the record id, so
// that nobody writes to it any more. It also sets the fields of j that hold the state of
// the replica.
func (j *repair) prepare(ctx context.Context, id txn.ID) error {
	return j.s.onFlusher(ctx, func() error {
		if err := j.s.flushReplica(j.r, 0); err != nil {
			return err
		}
		if err := j.r.log.Seal(id); err != nil {
			return err
		}
		j.s.mu.Lock()
		defer j.s.mu.Unlock()
		now := &j.r.Now
		j.end, j.cuts, j.stamps = j.r.InSegments, j.r.Cuts, now.Map.Clone()
		j.start = now.Start
		j.committed = max(now.Committed, min(j.m.Committed, now.Last))
		return nil
	})
}

// fetch gets records from the source and verifies them.
func (j *repair) fetch(ctx context.Context, first, last txn.ID) (record.Frame, error) {
	if first > j.committed {
		return nil, fmt.Errorf("transaction %d, committed up to %d: %w", first, j.committed, ErrNotCommitted)
	}
	last = min(last, max(first, j.committed))
	if j.from == nil {
		return nil, fmt.Errorf("transactions %d to %d can't be read, and there is no source for them", first, last)
	}
	f, err := j.from(ctx, first, last)
	if err != nil {
		return nil, fmt.Errorf("read transaction %d from the source: %w", first, err)
	}
	span, err := whole(f)
	if err == nil && (span.Partition != j.m.Partition || span.First != first) {
		err = fmt.Errorf("transaction %d of partition %d: %w", span.First, span.Partition, ErrOtherRecords)
	}
	if err != nil {
		return nil, fmt.Errorf("source's transaction %d: %w", first, err)
	}
	f = replicas.Cut(f, first, last)
	for rec := range f.Trusted() {
		if want := j.stamps.StampAt(rec.ID); rec.Stamp != want {
			return nil, fmt.Errorf("transaction %d has stamp %d, not %d: %w", rec.ID, rec.Stamp, want, ErrOtherRecords)
		}
	}
	return f, nil
}

// adopt replaces the old segment with the new one, unless the replica was truncated since
// prepare.
func (j *repair) adopt(ctx context.Context, w *segment.Rewrite) error {
	if w.Records == 0 && !w.Header && !w.Trims {
		return j.r.log.Discard(w)
	}
	err := j.s.onFlusher(ctx, func() error {
		if j.touch() != j.cuts {
			return segment.ErrMoved
		}
		err := j.r.log.Adopt(w)
		j.touch()
		if err == nil {
			_, err = j.s.trimSegments(j.r)
		}
		return err
	})
	if err == nil {
		j.done.Records, j.done.Bytes, j.done.Segments = j.done.Records+w.Records, j.done.Bytes+w.Bytes, j.done.Segments+w.Files()
	}
	return err
}

// touch makes readers repeat a read that has found damage, because they may have read the
// old file. It returns how often the replica was truncated.
func (j *repair) touch() uint64 {
	j.s.mu.Lock()
	defer j.s.mu.Unlock()
	j.r.Moves++
	j.r.rewrites++
	return j.r.Cuts
}

// clear forgets the damage to the records of a new segment, in memory and in the journal.
func (j *repair) clear(ctx context.Context, w *segment.Rewrite) error {
	j.s.mu.Lock()
	marked := slices.ContainsFunc(j.r.Damage, func(d *DamagedError) bool { return d.First <= w.Last && d.Last >= w.First })
	if !marked || j.r.NextCuts != j.cuts {
		j.s.mu.Unlock()
		if marked {
			return segment.ErrMoved
		}
		return nil
	}
	wait, err := j.s.writeEntryLocked(j.r, journal.Entry{Kind: journal.Repaired, Partition: j.m.Partition, First: w.First, Last: w.Last})
	j.s.mu.Unlock()
	if err != nil {
		return err
	}
	return wait(ctx)
}
