package capturebench

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"golang.org/x/sync/errgroup"

	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/lab/bench"
)

// DelayFigures are about the time from the answer to a commit until a reader sees it in a materialized view.
type DelayFigures struct {
	PerSec float64 `json:"tx_per_sec"` // that the source has reached
	P50    float64 `json:"p50_ms"`
	P99    float64 `json:"p99_ms"`
	Max    float64 `json:"max_ms"`
}

const (
	writers   = 8
	readEvery = 2 * time.Millisecond
	countSeen = "SELECT coalesce(sum(payments), 0)::bigint FROM totals"
)

// measureDelay adds the materialized view. That counts payments, so the n-th commit is visible when the count
// has risen by n. A warm-up of a quarter of the duration comes first.
func (r *rig) measureDelay(ctx context.Context) (f DelayFigures, err error) {
	r.Progress("adding a materialized view")
	r.sink.materialized = true
	if err := r.sink.start(ctx); err != nil {
		return f, err
	}
	before := r.Rounds * r.Backlog
	if err := r.sink.db.await(ctx, fmt.Sprintf("SELECT (%s) = %d", countSeen, before), r.sink.failed); err != nil {
		return f, err
	}

	r.Progress(fmt.Sprintf("committing %d transactions a second", r.Rate))
	measured := max(1, int(r.Duration.Seconds()*float64(r.Rate)))
	warmUp := max(1, measured/4)
	committed := make([]time.Time, warmUp+measured)
	seen := make([]time.Time, warmUp+measured)
	group, running := errgroup.WithContext(ctx)
	var next atomic.Int64
	began := time.Now()
	for range writers {
		group.Go(func() error { return r.pay(running, began, &next, committed) })
	}
	group.Go(func() error { return r.watch(running, before, seen) })
	if err := group.Wait(); err != nil {
		return f, err
	}

	slices.SortFunc(committed, time.Time.Compare)
	var delays []time.Duration
	for i := warmUp; i < len(seen); i++ {
		delays = append(delays, max(0, seen[i].Sub(committed[i])))
	}
	f.PerSec = float64(len(committed)) / committed[len(committed)-1].Sub(began).Seconds()
	f.P50 = bench.Millis(bench.Quantile(delays, 50))
	f.P99 = bench.Millis(bench.Quantile(delays, 99))
	f.Max = bench.Millis(slices.Max(delays))
	return f, r.halt(ctx, r.sink)
}

// pay takes the next payment, and commits it when it is due, until each has its time in committed.
func (r *rig) pay(ctx context.Context, began time.Time, next *atomic.Int64, committed []time.Time) (err error) {
	conn, err := pgx.Connect(ctx, r.source.address)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, conn.Close(ctx)) }()
	for n := next.Add(1); n <= int64(len(committed)); n = next.Add(1) {
		due := began.Add(time.Duration(n) * time.Second / time.Duration(r.Rate))
		if err := retry.Sleep(ctx, time.Until(due)); err != nil {
			return err
		}
		if _, err := conn.Exec(ctx, "SELECT payment()"); err != nil {
			return err
		}
		committed[n-1] = time.Now()
	}
	return nil
}

// watch reads the view until each payment has its time in seen. The view has counted some before.
func (r *rig) watch(ctx context.Context, before int, seen []time.Time) error {
	tick := time.NewTicker(readEvery)
	defer tick.Stop()
	checked := time.Now()
	for known := 0; known < len(seen); <-tick.C {
		var count int
		if err := r.sink.db.conn.QueryRow(ctx, countSeen).Scan(&count); err != nil {
			return err
		}
		now := time.Now()
		for ; known < min(count-before, len(seen)); known++ {
			seen[known] = now
		}
		if now.Sub(checked) > time.Second {
			checked = now
			if err := r.sink.failed(); err != nil {
				return err
			}
		}
	}
	return nil
}
