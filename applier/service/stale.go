package service

import (
	"context"
	"errors"
	"maps"
	"sync"
	"time"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/waltz"
)

// AllowStale returns a context whose reads prefer an old result to none. Such a read waits at most
// for wait until the log answers and the tables have caught up. Then it reads the tables as they
// are. With a wait of 0, it does not ask the log at all.
//
// AllowStale applies to [Service.Read], [Service.ReadIncomplete] and each Get, but never within a
// decision. staleness describes the reads that were made with the context so far.
func AllowStale(ctx context.Context, wait time.Duration) (_ context.Context, staleness func() Staleness) {
	s := &staleReads{wait: wait}
	return context.WithValue(ctx, staleKey{}, s), s.staleness
}

// Staleness says how far some reads have come. The zero value means that they have seen everything
// that was committed before their call.
type Staleness struct {
	// Stale says that they may lack such transactions.
	Stale bool `json:"stale"`
	// AsOf is a time before which nothing was committed that they lack. It is zero if this instance
	// knows none, such as early in a rebuild.
	AsOf time.Time `json:"as_of,omitzero"`
	// Behind is how many transactions the reads may lack, as far as this instance knows.
	Behind int64 `json:"behind,omitempty"`
	// Marks has a transaction for each partition that is stale. The reads have all transactions up to that mark.
	Marks map[waltz.Partition]waltz.ID `json:"marks,omitempty"`
}

// staleKey is the key of staleReads in a context.
type staleKey struct{}

// staleReads are the reads of one context that allows stale results.
type staleReads struct {
	wait time.Duration

	mu    sync.Mutex
	state Staleness
}

func (s *staleReads) staleness() Staleness {
	s.mu.Lock()
	defer s.mu.Unlock()
	state := s.state
	state.Marks = maps.Clone(state.Marks)
	return state
}

// add records that a read has settled for a state of a partition. The first one counts, because later
// ones are not older.
func (s *staleReads) add(status *applier.PartitionStatus, asOf time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, has := s.state.Marks[status.Partition]; has {
		return
	}
	if !s.state.Stale {
		s.state = Staleness{Stale: true, AsOf: asOf, Marks: map[waltz.Partition]waltz.ID{}}
	}
	if asOf.Before(s.state.AsOf) {
		s.state.AsOf = asOf
	}
	s.state.Behind += int64(status.LogMark - status.HighWaterMark)
	s.state.Marks[status.Partition] = status.HighWaterMark
}

// staleReads returns nil unless a read may be stale.
func (d *decider) staleReads(ctx context.Context) *staleReads {
	s, _ := ctx.Value(staleKey{}).(*staleReads)
	if s == nil {
		return nil
	}
	if in, _ := d.enclosing(ctx); in != nil {
		return nil
	}
	return s
}

// targets returns the transactions that a read outside of decisions must see, one for each of some
// partitions. If the read may be stale, the tables have them already, and the memory may never
// get them.
func (d *decider) targets(ctx context.Context, partitions []waltz.Partition) (ids []waltz.ID, stale bool, err error) {
	ids = make([]waltz.ID, len(partitions))
	reads := d.staleReads(ctx)
	if reads == nil {
		for i, p := range partitions {
			bounds, err := d.logBounds(ctx, p)
			if err != nil {
				return nil, false, err
			}
			ids[i] = bounds.HighWaterMark
		}
		return ids, false, nil
	}
	waiting, cancel := context.WithTimeout(ctx, reads.wait)
	defer cancel()
	var statuses []applier.PartitionStatus
	for i, p := range partitions {
		ids[i], err = d.catchUpWith(waiting, p)
		if err == nil {
			continue
		}
		if ctx.Err() != nil || waiting.Err() == nil && !errors.Is(err, waltz.ErrUnavailable) {
			return nil, true, err
		}
		if statuses == nil {
			statuses = d.tables.Status()
		}
		status := statusOf(statuses, p)
		ids[i] = status.HighWaterMark
		reads.add(status, d.asOf(status))
	}
	return ids, true, nil
}

// target is like targets, for one partition.
func (d *decider) target(ctx context.Context, p waltz.Partition) (id waltz.ID, stale bool, _ error) {
	if err := d.checkPartition(p); err != nil {
		return waltz.None, false, err
	}
	ids, stale, err := d.targets(ctx, []waltz.Partition{p})
	if err != nil {
		return waltz.None, stale, err
	}
	return ids[0], stale, nil
}

// catchUpWith waits until the tables have all that is committed in a partition, and returns the last of that.
func (d *decider) catchUpWith(ctx context.Context, p waltz.Partition) (waltz.ID, error) {
	if err := ctx.Err(); err != nil {
		return waltz.None, err
	}
	bounds, err := d.logBounds(ctx, p)
	if err != nil || bounds.HighWaterMark == waltz.None {
		return waltz.None, err
	}
	return bounds.HighWaterMark, d.tables.WaitFor(ctx, p, bounds.HighWaterMark)
}

// logBounds asks the log for the bounds of a partition, and remembers its end.
func (e *environment) logBounds(ctx context.Context, p waltz.Partition) (waltz.Bounds, error) {
	asked := time.Now()
	bounds, err := e.log.Bounds(ctx, p)
	if err == nil {
		err = e.witness.Err()
	}
	if err == nil {
		e.ends[p].Note(bounds.HighWaterMark, asked)
	}
	return bounds, err
}

// asOf returns a time before which nothing was committed that a state of the tables lacks, or zero.
func (d *decider) asOf(s *applier.PartitionStatus) time.Time {
	asOf := d.ends[s.Partition].AsOf(s.HighWaterMark)
	started := s.State == applier.StateApplying || s.State == applier.StateStandingBy
	if started && s.HighWaterMark >= s.StartMark && asOf.Before(d.opened) {
		return d.opened
	}
	return asOf
}
