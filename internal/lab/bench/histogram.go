package bench

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
)

const (
	histogramDigits = 3
	shardsMax       = 64 // workers share the shards, so that more workers need no more memory
	latencyMax      = 10 * time.Minute
)

// Histogram collects positive numbers from many workers.
type Histogram struct {
	most   int64
	shards []shard
}

type shard struct {
	mu sync.Mutex
	h  *hdrhistogram.Histogram
	_  [48]byte // puts the locks of two shards on different cache lines
}

// NewHistogram returns a histogram for the numbers from 1 to most.
func NewHistogram(workers int, most int64) *Histogram {
	h := &Histogram{most, make([]shard, max(1, min(workers, shardsMax)))}
	for i := range h.shards {
		h.shards[i].h = hdrhistogram.New(1, most, histogramDigits)
	}
	return h
}

// Record adds a number. One outside the range counts as the nearest end of the range.
func (h *Histogram) Record(worker int, n int64) {
	s := &h.shards[worker%len(h.shards)]
	s.mu.Lock()
	_ = s.h.RecordValue(min(max(n, 1), h.most)) // fails only outside the range
	s.mu.Unlock()
}

// Merged returns the numbers of all workers.
func (h *Histogram) Merged() *hdrhistogram.Histogram {
	all := hdrhistogram.New(1, h.most, histogramDigits)
	for i := range h.shards {
		h.shards[i].mu.Lock()
		all.Merge(h.shards[i].h)
		h.shards[i].mu.Unlock()
	}
	return all
}

// Latencies is a histogram of times.
type Latencies struct{ micros *Histogram }

// NewLatencies returns an empty histogram.
func NewLatencies(workers int) Latencies {
	return Latencies{NewHistogram(workers, latencyMax.Microseconds())}
}

// Record adds a time.
func (l Latencies) Record(worker int, d time.Duration) { l.micros.Record(worker, d.Microseconds()) }

// Mean returns the mean of all latencies.
func (l Latencies) Mean() time.Duration {
	return time.Duration(l.micros.Merged().Mean() * float64(time.Microsecond))
}

// Quantile returns the quantile q, from 0 to 100.
func (l Latencies) Quantile(q float64) time.Duration {
	return time.Duration(l.micros.Merged().ValueAtQuantile(q)) * time.Microsecond
}

// Quantile returns the quantile q, from 0 to 100, of at least one value.
func Quantile[T cmp.Ordered](all []T, q int) T {
	sorted := slices.Sorted(slices.Values(all))
	return sorted[min(len(sorted)-1, len(sorted)*q/100)]
}

// Millis returns a time in milliseconds.
func Millis(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }
