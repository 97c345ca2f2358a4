package logbench

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/waltz-log/waltz/internal/lab/bench"
	"github.com/waltz-log/waltz/waltz"
)

const (
	readBatch    = 1 << 16 // most transactions that are taken from a feed at once
	readBufBytes = 8 << 20
)

// ReadFigures is what waltz bench read prints.
type ReadFigures struct {
	Records            int64   `json:"records"`
	RecordsPerSec      float64 `json:"records_per_sec"`
	MBPerSec           float64 `json:"mb_per_sec"`
	Batches            int64   `json:"batches"`
	BatchP50           int64   `json:"batch_p50"`
	BatchP99           int64   `json:"batch_p99"`
	P50                float64 `json:"p50_ms"`
	P99                float64 `json:"p99_ms"`
	CPUMicrosPerRecord float64 `json:"cpu_us_per_record"`
}

// reading is what the subscribers of all partitions have read.
type reading struct {
	records, bytes atomic.Int64
	latencies      bench.Latencies
	batches        *bench.Histogram
}

// Read measures reading each partition from its start to the high-water mark that it has now.
func (l Log) Read(ctx context.Context, headersOnly bool) (f ReadFigures, err error) {
	ends, err := l.marks(ctx)
	if err != nil {
		return f, err
	}
	r := &reading{latencies: bench.NewLatencies(l.Partitions), batches: bench.NewHistogram(l.Partitions, readBatch)}
	server := l.server()
	stop := l.Progress(func() string { return fmt.Sprintf("%d records", r.records.Load()) })
	defer stop()
	err = bench.Profile(l.Profile, func() error {
		cpu, began := server.MeterCPU(), time.Now()
		g, ctx := errgroup.WithContext(ctx)
		for p := range ends {
			o := waltz.SubscribeOptions{Partition: waltz.Partition(p), HeadersOnly: headersOnly, BufferBytes: readBufBytes}
			g.Go(func() error { return r.read(ctx, l.Client, o, waltz.ID(ends[p].Load())) })
		}
		err := g.Wait()
		f = r.figures(time.Since(began).Seconds(), cpu(r.records.Load()))
		return err
	})
	return f, err
}

func (r *reading) read(ctx context.Context, c *waltz.Client, o waltz.SubscribeOptions, end waltz.ID) (err error) {
	bounds, err := c.Bounds(ctx, o.Partition)
	if err != nil {
		return err
	}
	o.From = bounds.First
	feed, err := c.Subscribe(ctx, o)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, feed.Close()) }()
	for mark := o.From - 1; mark < end; {
		began := time.Now()
		batch, err := feed.Next(ctx, readBatch)
		if err != nil {
			return err
		}
		r.latencies.Record(int(o.Partition), time.Since(began))
		r.batches.Record(int(o.Partition), int64(len(batch.Transactions)))
		var bytes int
		for i := range batch.Transactions {
			bytes += len(batch.Transactions[i].Data)
		}
		r.records.Add(int64(len(batch.Transactions)))
		r.bytes.Add(int64(bytes))
		mark = batch.HighWaterMark
	}
	return nil
}

func (r *reading) figures(seconds float64, cpu map[string]float64) ReadFigures {
	records, batches := r.records.Load(), r.batches.Merged()
	return ReadFigures{
		Records: records, RecordsPerSec: float64(records) / seconds, MBPerSec: float64(r.bytes.Load()) / seconds / 1e6,
		Batches: batches.TotalCount(), BatchP50: batches.ValueAtQuantile(50), BatchP99: batches.ValueAtQuantile(99),
		P50: bench.Millis(r.latencies.Quantile(50)), P99: bench.Millis(r.latencies.Quantile(99)),
		CPUMicrosPerRecord: cpu["client"] + cpu["server"],
	}
}
