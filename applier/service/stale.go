package service

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/waltz"
)

// AllowStale returns a context whose reads prefer an old result to none. Such a read waits at most
// for wait until the log answers and the tables have caught up. Then it reads the rows as they
// are. With a wait of 0, it does not ask the log at all. If an earlier such read has got newer rows from
// the memory than the tables have, a read of the tables waits up to 250 ms more, so that it does not go back.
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

// targets returns, by partition, the transactions that a read of the whole set must see. If the read may be
// stale, the tables have them already.
func (d *decider) targets(ctx context.Context) ([]waltz.ID, error) {
	partitions := d.partitions()
	ids := slices.Repeat([]waltz.ID{waltz.None}, d.partitioner.Count)

	reads := d.staleReads(ctx)
	if reads == nil {
		ends, err := d.logEnds(ctx, partitions...)
		for i, end := range ends {
			ids[partitions[i]] = end.ID
		}
		return ids, err
	}

	// Each partition has a call of its own, so that one that is down makes no other one stale. They still share a question.
	waiting, cancel := context.WithTimeout(ctx, reads.wait)
	defer cancel()
	err := parallel.Each(ctx, len(partitions), len(partitions), func(_ context.Context, i int) (err error) {
		p := partitions[i]
		end, err := d.logEnd(waiting, p)
		ids[p], err = d.settle(ctx, waiting, reads, p, end, err)
		d.awaitServedStale(ctx, p)
		return err
	})
	return ids, err
}

// settle returns the transaction that the tables have for a read that may be stale. That is the log's answer end, if
// the log has given one and the tables reach it before waiting ends. Otherwise settle records how stale they are.
func (d *decider) settle(ctx, waiting context.Context, reads *staleReads, p waltz.Partition, end waltz.ID, err error) (waltz.ID, error) {
	if err == nil && end != waltz.None {
		err = d.tables.WaitFor(waiting, p, end)
	}
	if err == nil {
		return end, nil
	}

	late := waiting.Err() != nil || errors.Is(err, waltz.ErrUnavailable)
	if ctx.Err() != nil || !late {
		return waltz.None, err
	}
	status := statusOf(d.tables.Status(), p)
	reads.add(status, d.asOf(status))
	return status.HighWaterMark, nil
}

// servedWait is how long a stale read waits for tables that are behind the memory. They usually need one batch.
const servedWait = 250 * time.Millisecond

func (e *environment) noteServedStale(p waltz.Partition, at waltz.ID) {
	served := &e.servedStale[p]
	for before := served.Load(); before <= int64(at); before = served.Load() {
		served.CompareAndSwap(before, int64(at)+1)
	}
}

// awaitServedStale keeps a stale read of the tables from showing an older state than an earlier one from the memory.
func (d *decider) awaitServedStale(ctx context.Context, p waltz.Partition) {
	id := waltz.ID(d.servedStale[p].Load() - 1)
	if id == waltz.None {
		return
	}

	ctx, cancel := context.WithTimeout(ctx, servedWait)
	defer cancel()
	_ = d.tables.WaitFor(ctx, p, id) // if they are stuck, an old result is still better than none
}

// logEnds asks the log where some partitions end, and remembers that.
func (e *environment) logEnds(ctx context.Context, partitions ...waltz.Partition) ([]waltz.End, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}

	asked := time.Now()
	ends, err := e.log.Ends(ctx, partitions...)
	if err != nil {
		return nil, err
	}
	if err := e.witness.Err(); err != nil {
		return nil, err
	}

	for i, p := range partitions {
		e.ends[p].Note(ends[i].ID, asked)
	}
	return ends, nil
}

// logEnd is like logEnds, for one partition.
func (e *environment) logEnd(ctx context.Context, p waltz.Partition) (waltz.ID, error) {
	ends, err := e.logEnds(ctx, p)
	if err != nil {
		return waltz.None, err
	}
	return ends[0].ID, nil
}

// logBounds asks the owner for the bounds of a partition, and remembers its end.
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
