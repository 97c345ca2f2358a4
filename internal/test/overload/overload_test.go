package overload

import (
	"cmp"
	"fmt"
	"os"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/test/dbtest"
)

// Each load lasts for loadTime, and is measured after settleTime.
const (
	settleTime = 5 * time.Second
	loadTime   = 13 * time.Second
)

// table is in Markdown.
type table struct{ strings.Builder }

func (t *table) add(name, format string, args ...any) {
	fmt.Fprintf(t, "| %s | %s |\n", name, fmt.Sprintf(format, args...))
}

// BenchmarkOverload prints a table, and writes a plot to the file in $PLOT. Run it with -benchtime 1x.
// ADMIT_ALL=1 turns admission off, and FORWARD=0 turns forwarding off. PROXY names a proxy: see behindProxy.
func BenchmarkOverload(b *testing.B) {
	server := dbtest.PostgreSQL(b)
	var results table
	var curves []curve

	b.Run("database", func(b *testing.B) {
		r := start(b, server)
		r.perByte.Store(int64(time.Second / 16_000))
		curves = append(curves, r.sweep("slow database", request{}, &results))
	})

	b.Run("cpu", func(b *testing.B) {
		// The cores can make 60 decisions a second, so the callers and their refusals need little of the same CPU.
		const sample = 10_000
		fastest := time.Hour
		for range 100 {
			began := time.Now()
			compute(sample)
			fastest = min(fastest, time.Since(began))
		}
		hashes := float64(sample*runtime.NumCPU()) / 60 / fastest.Seconds()
		curves = append(curves, start(b, server).sweep("full CPU", request{Hashes: int(hashes)}, &results))
	})

	b.Run("neighbors", func(b *testing.B) {
		r := start(b, server)
		alone, quiet, writes := &stream{rate: 20}, &stream{rate: 20}, &stream{rate: 20}
		hot := &stream{rate: 50, request: request{Account: 1, Sleep: 80 * time.Millisecond}}
		queries := &stream{rate: 200, path: "/query"}

		r.offer(settleTime, alone)
		r.offer(loadTime, quiet, hot)
		r.offer(loadTime, writes, queries)

		r.checkBalances()
		b.Logf("the usual median is %v; successes a second: %.1f of 12.5 on the hot row, and %.1f queries", alone.median(0), hot.successes(settleTime, loadTime), queries.successes(settleTime, loadTime))
		results.add("a quiet tenant's median beside a hot row", "%.1f times the usual", float64(quiet.median(settleTime))/float64(alone.median(0)))
		results.add("other writes refused beside a hot row; slow queries", "%d; %d", quiet.refusals, writes.refusals)
	})

	for _, kib := range []int{0, 100} {
		b.Run(fmt.Sprint("pause/KiB=", kib), func(b *testing.B) {
			r := start(b, server, "GOMEMLIMIT=205MiB") // as app.Main sets it under a limit of 256 MiB
			r.pause.Lock()
			time.AfterFunc(10*time.Second, r.pause.Unlock)

			r.offer(10*time.Second, &stream{rate: 900, patient: true, request: request{Padding: strings.Repeat("x", kib<<10)}})

			r.checkBalances()
			results.add(fmt.Sprintf("memory in a pause, with bodies of %d KiB", kib), "%d MiB", r.peakMiB())
		})
	}

	fmt.Print(results.String())
	if file := os.Getenv("PLOT"); file != "" {
		require.NoError(b, os.WriteFile(file, plot(curves), 0o644))
	}
}

// estimate returns the rate of callers who each wait for their last answer.
func (r *rig) estimate(q request) float64 {
	s := &stream{request: q}
	zero := time.Now()
	var all sync.WaitGroup
	for range 24 {
		all.Go(func() {
			for time.Since(zero) < settleTime {
				r.call(s, zero)
			}
		})
	}
	all.Wait()
	return s.successes(time.Second, settleTime)
}

// sweep offers multiples of the best rate so far. The load below the capacity comes last, when that is known.
func (r *rig) sweep(name string, q request, results *table) curve {
	c := curve{name: name, capacity: r.estimate(q)}
	var recovery time.Duration
	var refusals int
	for _, times := range []float64{2, 4, 10, 0.8} {
		normal := &stream{rate: c.capacity / 2, request: q}
		surge := &stream{rate: c.capacity * (times - 0.5), request: q, until: loadTime}
		cores := make(chan float64, 1) // few of them show that other programs have disturbed the run
		time.AfterFunc(settleTime, func() {
			before := r.cpuSeconds()
			retry.Sleep(r.b.Context(), loadTime-settleTime)
			cores <- (r.cpuSeconds() - before) / (loadTime - settleTime).Seconds()
		})
		r.offer(loadTime+settleTime+patience, normal, surge)

		p := point{offered: c.capacity * times, successes: normal.successes(settleTime, loadTime) + surge.successes(settleTime, loadTime)}
		c.points = append(c.points, p)
		c.capacity = max(c.capacity, p.successes)
		recovery = max(recovery, normal.normalFrom()-loadTime)
		refusals = normal.refusals + surge.refusals
		r.b.Logf("%.0f offered, %.1f successes a second on %.2f cores, normal from %v, %d failed probes so far", p.offered, p.successes, <-cores, normal.normalFrom(), r.unready.Load())
	}

	r.checkBalances()
	slices.SortFunc(c.points, func(a, b point) int { return cmp.Compare(a.offered, b.offered) })
	results.add(name+": successes at 4; 10 times the capacity", "%.0f%%; %.0f%% of %.0f a second", 100*c.points[2].successes/c.capacity, 100*c.points[3].successes/c.capacity, c.capacity)
	results.add(name+": back to normal", "%.1f s", recovery.Seconds())
	results.add(name+": failures of `/readyz`; refusals at 80%", "%d; %d", r.unready.Load(), refusals)
	return c
}
