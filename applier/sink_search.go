package applier

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/concern"
	"github.com/waltz-log/waltz/internal/logscan"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/waltz"
)

// The batches of a sink record the kinds with locks that it has no rule for. This file searches the part of the log
// that they have not recorded, beside the batches. See [viewstate.SkipRecord].

const (
	// recordEvery is how often a sink asks whether its record needs a search. It also asks at each new epoch.
	recordEvery = 30 * time.Second
	// searchPause lies between two steps of the search, because each of them costs the partitions a batch.
	searchPause = 250 * time.Millisecond
	// searchStep is the default of Internal.SearchStep.
	searchStep = 1_000_000
	// searchBytes limits what the search reads ahead.
	searchBytes = 1 << 20
)

// lacksRule reports whether a sink has to record the kind of a transaction. c is nil for other views.
func lacksRule(c *viewstate.Coverage, t *waltz.Committed) bool {
	return c != nil && !slices.Contains(c.Ruled, t.Header) && !concern.IsOwnHeader(t.Header) && concern.TakesLocks(t)
}

// ownLog returns the log without the subscriptions that sinks share.
func (a *engine) ownLog() Log { return cmp.Or(a.voidSource(), a.log) }

// completeRecord returns when ctx ends, or at once unless the view is a sink.
func (a *engine) completeRecord(ctx context.Context) {
	if a.o.Internal.Coverage == nil {
		return
	}
	job := retry.Job{Name: "search the log for skipped kinds", Logger: a.logger, Pauses: retry.Backoff{Min: time.Second, Max: recordEvery}}
	defer job.Reset()

	for pause := recordEvery; ctx.Err() == nil; {
		select {
		case <-a.recordDue:
		case <-time.After(pause):
		case <-ctx.Done():
			return
		}

		pause = recordEvery
		if err := a.searchSkips(ctx); err != nil {
			pause = job.Failed(ctx, err)
		} else {
			job.Reset()
		}
		_ = retry.Sleep(ctx, searchPause) // the loop notices the end
	}
}

// searchSkips does one step of the search, if there is anything to do, and stores the results.
func (a *engine) searchSkips(ctx context.Context) error {
	var record *viewstate.SkipRecord
	err := a.db.ReadState(ctx, func(s viewstate.Store) (err error) {
		record, err = s.SkipRecord(ctx, a.kinds.View, nil)
		return err
	})
	if err != nil {
		return err
	}

	// Until a partition has compared its mark with the log, that may have another history.
	open := slices.DeleteFunc(record.Incomplete(), func(p *viewstate.Skips) bool {
		own, err := a.partition(p.Partition)
		return err != nil || !own.verified.Load()
	})
	if len(open) == 0 {
		return nil
	}
	share := max(1, cmp.Or(a.o.Internal.SearchStep, searchStep)/len(open))
	var left int64
	for _, p := range open {
		if err := a.searchPartition(ctx, p, min(p.HighWaterMark, p.Next+waltz.ID(share)-1)); err != nil {
			return fmt.Errorf("partition %d: %w", p.Partition, err)
		}
		left += int64(p.HighWaterMark + 1 - p.Next)
	}

	names := a.kinds.Names(ctx)
	err = a.db.EditState(ctx, func(s viewstate.Store) error {
		return s.EditKindFacts(ctx, a.kinds.View, func(facts viewstate.KindFacts, _ []viewstate.Mark) {
			for _, p := range open {
				p.Store(facts, names)
			}
		})
	})
	if err != nil {
		return err
	}
	if left > 0 {
		a.logger.Info("searching the log for skipped kinds with locks", "transactions_left", left)
	}
	parallel.Wake(a.recordDue)
	return nil
}

// searchPartition continues the search of a partition up to end.
func (a *engine) searchPartition(ctx context.Context, p *viewstate.Skips, end waltz.ID) error {
	o := waltz.SubscribeOptions{Partition: p.Partition, From: p.Next, HeadersOnly: true, BufferBytes: searchBytes}
	_, err := logscan.ReadKept(ctx, a.ownLog(), o, end, func(c *waltz.Committed) bool {
		if lacksRule(a.o.Internal.Coverage, c) {
			p.Add(viewstate.SkippedKind{Header: c.Header, Partition: p.Partition, ID: c.ID, Time: c.Time})
		}
		return c.ID < end
	})
	p.Next = end + 1
	return err
}
