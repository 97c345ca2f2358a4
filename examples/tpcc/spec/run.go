package spec

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
)

// Result is what a run has measured.
type Result struct {
	Took      time.Duration                 // until the tables showed every transaction
	Latencies [transactions][]time.Duration // sorted
}

// Run lets each terminal submit one transaction after the other, without think time. The first
// error ends the run.
func Run(ctx context.Context, system System, terminals []*Terminal, duration time.Duration) (Result, error) {
	var (
		mu     sync.Mutex
		result Result
	)
	began := time.Now()
	users, running := errgroup.WithContext(ctx)
	for _, terminal := range terminals {
		users.Go(func() error {
			for now := time.Now(); now.Sub(began) < duration; now = time.Now() {
				tx := terminal.Next()
				if err := terminal.Submit(running, system, tx); err != nil {
					return fmt.Errorf("%s: %w", tx, err)
				}
				latency := time.Since(now)
				mu.Lock()
				result.Latencies[tx] = append(result.Latencies[tx], latency)
				mu.Unlock()
			}
			return nil
		})
	}
	if err := users.Wait(); err != nil {
		return Result{}, err
	}
	if err := system.CatchUp(ctx); err != nil {
		return Result{}, err
	}
	result.Took = time.Since(began)
	for _, latencies := range result.Latencies {
		slices.Sort(latencies)
	}
	return result, nil
}

// String returns a table of the latencies, and the rate.
func (r Result) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%-12s %8s %8s %8s %8s\n", "", "count", "p50 ms", "p99 ms", "max ms")
	total := 0
	for tx, all := range r.Latencies {
		if len(all) == 0 {
			continue
		}
		total += len(all)
		ms := func(percentile int) float64 { return all[(len(all)-1)*percentile/100].Seconds() * 1000 }
		fmt.Fprintf(&b, "%-12s %8d %8.1f %8.1f %8.1f\n", Transaction(tx), len(all), ms(50), ms(99), ms(100))
	}
	fmt.Fprintf(&b, "%d transactions in %.1f s: %.0f a second", total, r.Took.Seconds(), float64(total)/r.Took.Seconds())
	return b.String()
}
