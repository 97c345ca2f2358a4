package bench

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/lab/bench/delay"
)

// ErrRefused is returned by a call that had no effect, but does not end the load.
var ErrRefused = errors.New("refused")

// Call is one request of a load.
type Call func(ctx context.Context) error

// Tally is what a load has done. Refused calls have no latencies.
type Tally struct {
	Began         time.Time
	Done, Refused atomic.Int64
	Latencies
}

// PerSec returns the rate of calls from the beginning until now.
func (t *Tally) PerSec() float64 { return float64(t.Done.Load()) / time.Since(t.Began).Seconds() }

// Load makes calls, and counts them. The first error ends it.
type Load struct {
	ctx      context.Context
	cancel   context.CancelCauseFunc
	workers  int
	running  sync.WaitGroup
	draining atomic.Bool
	tally    atomic.Pointer[Tally]
}

// Start starts a closed loop: each worker makes its next call when the last one is answered.
// newCall is called once for each worker. End the load with Stop or Drain.
func Start(ctx context.Context, workers int, newCall func() Call) *Load {
	l := &Load{workers: workers}
	l.ctx, l.cancel = context.WithCancelCause(ctx)
	l.Reset()
	for w := range workers {
		call := newCall()
		l.running.Go(func() { l.work(w, call) })
	}
	return l
}

// unansweredMax limits the calls in flight of an open loop. Further calls begin late.
const unansweredMax = 10_000

// StartAtRate starts an open loop: calls begin at a fixed rate, whether or not earlier ones are
// answered. A latency begins when its call was due.
func StartAtRate(ctx context.Context, perSec int, call Call) *Load {
	l := Start(ctx, 0, nil)
	l.running.Go(func() {
		timer := delay.NewTimer()
		defer timer.Close()
		slots := make(chan struct{}, unansweredMax)
		for due := time.Now(); l.ctx.Err() == nil; due = due.Add(time.Second / time.Duration(perSec)) {
			timer.SleepUntil(due)
			slots <- struct{}{}
			l.running.Go(func() {
				l.count(0, due, call)
				<-slots
			})
			if l.draining.Load() {
				return
			}
		}
	})
	return l
}

func (l *Load) work(worker int, call Call) {
	for l.ctx.Err() == nil {
		l.count(worker, time.Now(), call)
		if l.draining.Load() {
			return
		}
	}
}

// count makes a call, and adds it to the tally.
func (l *Load) count(worker int, began time.Time, call Call) {
	err := call(l.ctx)
	switch t := l.Tally(); {
	case err == nil:
		t.Done.Add(1)
		t.Record(worker, time.Since(began))
	case errors.Is(err, ErrRefused):
		t.Refused.Add(1)
	default:
		l.cancel(err)
	}
}

// Tally returns the tally in which the load is counting.
func (l *Load) Tally() *Tally { return l.tally.Load() }

// Reset begins a new tally, for example after a warm-up.
func (l *Load) Reset() { l.tally.Store(&Tally{Latencies: NewLatencies(l.workers), Began: time.Now()}) }

// Run lets the load run for d, and returns the calls per second of that time. It returns early if
// the load has failed.
func (l *Load) Run(d time.Duration) float64 {
	began, before := time.Now(), l.Tally().Done.Load()
	_ = retry.Sleep(l.ctx, d)
	return float64(l.Tally().Done.Load()-before) / time.Since(began).Seconds()
}

// Err returns why the load has ended, or nil while it runs.
func (l *Load) Err() error { return context.Cause(l.ctx) }

// Stop ends the load, and interrupts the calls that are under way.
func (l *Load) Stop() {
	l.cancel(nil)
	l.running.Wait()
}

// Drain ends the load when the calls that are under way are answered. It returns the first error.
// Each loop makes at least one call, so even a short load on a busy machine has figures.
func (l *Load) Drain() error {
	defer l.Stop()
	l.draining.Store(true)
	l.running.Wait()
	return l.Err()
}

// fillers is the number of concurrent calls of Fill.
const fillers = 256

// Fill calls put for 0 to n-1, concurrently, so that a log is filled fast.
func Fill(ctx context.Context, n int, put func(ctx context.Context, i int) error) error {
	g, ctx := errgroup.WithContext(ctx)
	var next atomic.Int64
	for range fillers {
		g.Go(func() error {
			for i := int(next.Add(1)) - 1; i < n; i = int(next.Add(1)) - 1 {
				if err := put(ctx, i); err != nil {
					return err
				}
			}
			return nil
		})
	}
	return g.Wait()
}

// Raise sets a to v if it is below v.
func Raise(a *atomic.Int64, v int64) {
	for old := a.Load(); old < v && !a.CompareAndSwap(old, v); old = a.Load() {
	}
}
