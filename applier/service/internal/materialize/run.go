package materialize

import (
	"context"
	"database/sql"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/matview/fill"
	"github.com/waltz-log/waltz/internal/matview/ivm"
	"github.com/waltz-log/waltz/internal/matview/upkeep"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
)

// Run implements [report.Keeper]. Several instances may do all of it at once. The database decides
// which of them does the work.
func (k *keeper) Run(ctx context.Context) {
	_ = k.leased(ctx, func(ctx context.Context) error {
		looks := make(chan *look) // without a buffer, so that the worker never gets an old one
		var watcher sync.WaitGroup
		defer watcher.Wait()
		watcher.Go(func() { k.watch(ctx, looks) })
		w := &worker{keeper: k}
		for {
			select {
			case seen := <-looks:
				w.step(ctx, seen)
			case <-ctx.Done():
				return nil
			}
		}
	})
}

// leased renews the lease of the instance while work runs.
func (k *keeper) leased(ctx context.Context, work func(context.Context) error) error {
	var renewer sync.WaitGroup
	defer renewer.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	renewer.Go(func() {
		for {
			_ = k.renew(ctx) // if the lease runs out, others may remove the reports, and they are filled again
			if retry.Sleep(ctx, viewstate.ReportsLease/4) != nil {
				return
			}
		}
	})
	return work(ctx)
}

// watch looks at the reports and advances their clock, until ctx ends. The applier reports a database
// that does not answer.
func (k *keeper) watch(ctx context.Context, looks chan<- *look) {
	before := &fill.States{Broken: map[string]upkeep.Failure{}}
	for retry.Sleep(ctx, k.LookEvery) == nil {
		seen, err := k.look(ctx, sqltable.Standard(k.db), k.state())
		if k.refused(err) { // a program without reports may have removed them
			err = errors.Join(err, k.install(ctx))
		}
		if err != nil {
			k.warn(ctx, "the state of the reports could not be read", err)
			continue
		}
		k.seen.Store(seen)
		states := seen.states(k.plan)
		k.logChanges(states, before)
		before = states
		select {
		case looks <- seen:
		default:
		}
		k.warn(ctx, "the clock of the reports can't advance", k.tick(ctx, seen))
	}
}

// logChanges logs the reports that have broken or recovered. It changes before. An outdated report is
// no error: that is the course of a deploy.
func (k *keeper) logChanges(now, before *fill.States) {
	for name, failure := range now.Broken {
		if _, was := before.Broken[name]; !was && isOutdated(failure) {
			k.Logger.Warn("a report is broken because its tables were written without it: it is filled again, once no instance without reports is running", "report", name)
			before.Broken[name] = failure
		}
	}
	now.LogChanges(k.Logger.Logger, before)
}

func (k *keeper) tick(ctx context.Context, seen *look) error {
	due, _, err := k.filler.Due(ctx, sqltable.Standard(k.db), seen.stored, time.Time{})
	if err != nil || due.IsZero() {
		return err
	}
	ticker := fill.Ticker{Keeper: &k.batches, Lock: host{k}.lockForTick, Concurrent: k.Partitions > 1}
	_, err = k.filler.Tick(ctx, ticker, time.Time{})
	return err
}

// warn logs the error of work that is tried again, once for each reason.
func (k *keeper) warn(ctx context.Context, message string, err error) {
	if err != nil && ctx.Err() == nil && !k.passes(err) {
		reason := k.reasonOf(err)
		k.Logger.Once(message, reason, message, "reason", reason)
	}
}

// worker does what may take long.
type worker struct {
	*keeper
	repairer        fill.Repairer
	filled          bool // it has found that no table or index is missing
	fills, settling backOff
}

func (w *worker) step(ctx context.Context, seen *look) {
	if seen.unaligned && seen.stored != nil {
		// If they were outdated, the next look shows whether that continues. A fill would then be in vain.
		err := w.filler.Exclusive(ctx, func(*sql.Tx, *ivm.Plan) error { return nil })
		w.warn(ctx, "the marks of the reports could not be aligned", err)
		if err != nil || seen.outdated {
			return
		}
	}
	if fill.Logging(w.filler.Prefix, seen.stored) != nil {
		w.warn(ctx, "the remains of an interrupted fill could not be removed", w.filler.Vacate(ctx))
		return
	}
	w.fills.try(w.LookEvery, func() error {
		err := w.fillOrRepair(ctx, seen)
		w.warn(ctx, "a report could not be filled", err)
		w.failure.Store(nil)
		if err == nil || w.passes(err) {
			return nil
		}
		w.failure.Store(new(w.reasonOf(err)))
		return err
	})
	if seen.stamp == w.stamp {
		return
	}
	w.settling.try(w.LookEvery, func() error {
		err := w.settle(ctx)
		w.warn(ctx, "the SQL views of the reports could not be changed, or old reports not removed", err)
		return err
	})
}

func (w *worker) fillOrRepair(ctx context.Context, seen *look) error {
	if !w.filled {
		lacks, err := w.filler.Lacks(ctx, seen.stored, nil)
		if err != nil {
			return err
		}
		w.filled = !lacks
	}
	if !w.filled || !seen.keepsAll(w.plan) {
		return w.fill(ctx)
	}
	states := seen.states(w.plan)
	partitions := w.Tables.Status()
	if len(states.Broken) == 0 {
		return nil
	}
	if slices.ContainsFunc(slices.Collect(maps.Values(states.Broken)), isOutdated) {
		return w.fill(ctx)
	}
	if clock := w.plan.Clock(); clock != "" {
		var err error
		if states.Clock, err = w.filler.Clock(ctx, sqltable.Standard(w.db), clock); err != nil {
			return err
		}
	}
	if !w.repairer.Due(partitions, states) {
		return nil
	}
	works := func(name string) (bool, error) { return w.filler.Evaluates(ctx, w.selects[name]) }
	return w.repairer.Attempt(partitions, states, works, func() error { return w.fill(ctx) })
}

// backOff doubles the pause after each attempt that fails. Its zero value is ready.
type backOff struct {
	pause time.Duration
	next  time.Time
}

const pauseMax = time.Minute

// try calls attempt, unless the pause after the last one has not ended.
func (b *backOff) try(first time.Duration, attempt func() error) {
	if time.Now().Before(b.next) {
		return
	}
	if attempt() == nil {
		b.pause = 0
		return
	}
	b.pause = min(max(2*b.pause, first), pauseMax)
	b.next = time.Now().Add(b.pause)
}
