package replication

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/session"
)

// Read returns committed records: at least the first, at most up to last, and as many as
// fit into bytesMax. Their checksums are verified. If a storage can't give them, Read
// asks another one. Below the local start, the error is a [session.TrimmedError].
func (s *Session) Read(ctx context.Context, first, last txn.ID, bytesMax int) (record.Frame, error) {
	last, err := s.readable(first, last)
	if err != nil {
		return nil, err
	}
	return s.readWithout(ctx, nil, first, last, bytesMax)
}

// readable returns the last committed record up to last. It returns an error if that is
// before first.
func (s *Session) readable(first, last txn.ID) (txn.ID, error) {
	s.mu.Lock()
	committed := s.mu.leader.Committed()
	s.mu.Unlock()
	last = min(last, committed)
	if first < 0 || first > last {
		return last, fmt.Errorf("read partition %d from %d to %d: committed are 0 to %d", s.c.Partition, first, last, committed)
	}
	return last, s.checkStart(first)
}

// At returns the ID of the first committed transaction with timestamp t or later. If
// there is none, it returns the last committed ID + 1. Transactions below the local start are
// not searched.
func (s *Session) At(ctx context.Context, t txn.Timestamp) (id txn.ID, err error) {
	s.mu.Lock()
	committed := s.mu.leader.Committed()
	s.mu.Unlock()
	// Ask only replicas that have all committed records. For others, the log ends
	// earlier.
	err = s.ask(ctx, nil, committed, func(ctx context.Context, r Storage) (n int, err error) {
		id, err = r.At(ctx, s.c.Partition, t)
		return 0, err
	})
	if err != nil {
		return txn.None, fmt.Errorf("find a time in partition %d: %w", s.c.Partition, err)
	}
	return max(s.Start(), min(id, committed+1)), nil
}

// readWithout reads from any replica except one. If none of them can answer, it returns
// all their errors.
func (s *Session) readWithout(ctx context.Context, without *link, first, last txn.ID, bytesMax int) (f record.Frame, err error) {
	err = s.ask(ctx, without, first, func(ctx context.Context, r Storage) (n int, err error) {
		if f, err = r.Read(ctx, s.c.Partition, first, last, bytesMax); err == nil {
			err = s.ours(f)
		}
		return len(f), err
	})
	if err != nil {
		err = cmp.Or(s.checkStart(first), err)
		return nil, fmt.Errorf("read partition %d from %d to %d: %w", s.c.Partition, first, last, err)
	}
	return f, nil
}

// ours returns an error if the records are not from the session's log. That can happen
// when a disk was set back to an earlier state and its storage started again. Such a disk
// may hold records that were never committed. Nothing else would catch them here, since a
// read is not bound to a start of the storage (rule 3).
func (s *Session) ours(f record.Frame) error {
	end, ok := f.End()
	if !ok {
		return &record.CorruptError{Reason: "the frame is cut"}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.mu.leader.Agrees(end.ID, end.Stamp) {
		return fmt.Errorf("%w: the storage has transaction %d from session %d", session.ErrOtherLog, end.ID, end.Stamp)
	}
	return nil
}

// ask calls the replicas that hold the records up to id, one after the other, until one
// answers. Their order is explained at route. Each replica has Config.ReadMax to answer.
// If that was too short for any of them, ask tries all replicas again with twice the
// time, until ctx or the session ends.
func (s *Session) ask(ctx context.Context, without *link, id txn.ID, call func(context.Context, Storage) (int, error)) error {
	for limit := s.c.ReadMax; ; limit *= 2 {
		late, errs := false, []error(nil)
		for _, l := range s.readers(without, id) {
			err := s.timed(ctx, l, limit, call)
			switch {
			case err == nil:
				return nil
			case ctx.Err() != nil: // this is the reason, whatever the last replica said
				return errors.Join(ctx.Err(), err)
			}
			late = late || errors.Is(err, ErrNoAnswer)
			errs = append(errs, named(l.name, err))
		}
		switch {
		case len(errs) == 0:
			return errNobodyToReadFrom
		case !late || s.Err() != nil:
			return errors.Join(errs...)
		}
	}
}

// timed makes one call with a time limit, and updates the replica's route.
func (s *Session) timed(ctx context.Context, l *link, limit time.Duration, call func(context.Context, Storage) (int, error)) error {
	within, cancel := context.WithTimeoutCause(ctx, limit, fmt.Errorf("%w for %v", ErrNoAnswer, limit))
	defer cancel()
	s.mu.Lock()
	l.route.underWay++
	s.mu.Unlock()
	began := time.Now()
	n, err := call(within, l.storage)
	took := time.Since(began)
	if err != nil && ctx.Err() == nil && within.Err() != nil {
		err = context.Cause(within)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	l.route.underWay--
	if err == nil {
		l.route.answered(took, n)
	} else if !record.IsCorrupt(err) && !errors.Is(err, session.ErrTrimmed) && !errors.Is(err, context.Canceled) { // other records may be sound
		l.route.cost += failureCost
	}
	return err
}

// readers returns the links that hold the records up to id, except one. The best comes
// first.
func (s *Session) readers(without *link, id txn.ID) []*link {
	s.mu.Lock()
	defer s.mu.Unlock()
	readers := slices.DeleteFunc(slices.Clone(s.mu.links), func(l *link) bool { return l == without || l.progress.Took() < id })
	slices.SortStableFunc(readers, func(a, b *link) int { return cmp.Compare(a.rank(), b.rank()) })
	for _, l := range readers[min(1, len(readers)):] {
		l.route.cost *= forget
	}
	return readers
}

// route says how quick a replica is to read from. A read goes to the replica with the
// lowest cost, multiplied by the number of its running reads + 1. The cost is a moving
// average of the times that the replica took to answer, scaled to a message of 64 KiB. A
// failure costs as much as a second. Replicas that are behind come after the current ones.
//
// A replica that is not chosen gets a little cheaper. So it is tried again some day, and
// its cost is measured again.
type route struct {
	cost     float64 // in ns for 64 KiB
	underWay int     // running reads
}

const (
	routeBytes  = 64 << 10
	routeShare  = 8 // weight of the old average, in samples
	failureCost = 1e9
	forget      = 0.98
)

func (r *route) answered(took time.Duration, bytes int) {
	cost := float64(took) * routeBytes / float64(routeBytes/4+bytes)
	if r.cost == 0 {
		r.cost = cost
	}
	r.cost += (cost - r.cost) / routeShare
}

// rank orders links for a read. The lowest comes first.
func (l *link) rank() float64 {
	rank := l.route.cost * float64(l.route.underWay+1)
	if !l.progress.Current() {
		rank += 1e12
	}
	return rank
}
