// Package givenlog has the log of a sink file's tests: its transactions are known from the
// beginning, and the test decides how they are divided into batches.
package givenlog

import (
	"context"
	"sync"
	"time"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/waltz"
)

// Log is a log with given transactions. IDs may have gaps, as if a filter had left out the
// others.
type Log struct {
	partitions [][]waltz.Committed
	size       func() int // number of transactions in the next batch

	mu    sync.Mutex
	marks []waltz.ID
	moved chan struct{} // closed and replaced when a mark has moved
}

// New returns a log. size is called concurrently.
func New(partitions [][]waltz.Committed, size func() int) *Log {
	l := &Log{partitions: partitions, size: size, moved: make(chan struct{})}
	for range partitions {
		l.marks = append(l.marks, waltz.None)
	}
	return l
}

// Applied tells the log that a view has applied everything up to a mark. Then it delivers the
// next batch. Call it in [applier.Hooks].
func (l *Log) Applied(p waltz.Partition, _ int, mark waltz.ID, _ time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.marks[p] = mark
	close(l.moved)
	l.moved = make(chan struct{})
}

// LogID implements [applier.Log].
func (l *Log) LogID() string { return "test" }

// Partitions implements [applier.Log].
func (l *Log) Partitions() int { return len(l.partitions) }

// HighWaterMark implements [applier.Log].
func (l *Log) HighWaterMark(_ context.Context, p waltz.Partition) (waltz.ID, error) {
	if n := len(l.partitions[p]); n > 0 {
		return l.partitions[p][n-1].ID, nil
	}
	return waltz.None, nil
}

// Stamp implements [applier.Log]. This log has no stamps.
func (l *Log) Stamp(context.Context, waltz.Partition, waltz.ID) (waltz.Stamp, error) {
	return 0, nil
}

// Subscribe implements [applier.Log].
func (l *Log) Subscribe(_ context.Context, o waltz.SubscribeOptions) (driver.Feed, error) {
	f := &feed{log: l, partition: o.Partition, mark: o.From - 1, rest: l.partitions[o.Partition]}
	for len(f.rest) > 0 && f.rest[0].ID < o.From {
		f.rest = f.rest[1:]
	}
	l.Applied(o.Partition, 0, o.From-1, 0)
	return f, nil
}

type feed struct {
	log       *Log
	partition waltz.Partition
	mark      waltz.ID
	rest      []waltz.Committed
}

// Next returns the next batch as soon as the one before was applied.
func (f *feed) Next(ctx context.Context, most int) (waltz.Batch, error) {
	for {
		f.log.mu.Lock()
		ready, moved := f.log.marks[f.partition] >= f.mark && len(f.rest) > 0, f.log.moved
		f.log.mu.Unlock()
		if ready {
			break
		}
		select {
		case <-moved:
		case <-ctx.Done():
			return waltz.Batch{}, ctx.Err()
		}
	}
	n := min(most, len(f.rest), max(1, f.log.size()))
	b := waltz.Batch{Partition: f.partition, Transactions: f.rest[:n:n], HighWaterMark: f.rest[n-1].ID}
	b.Omitted = int(b.HighWaterMark-f.mark) - n
	b.Committed, _ = f.log.HighWaterMark(ctx, f.partition)
	f.mark, f.rest = b.HighWaterMark, f.rest[n:]
	return b, nil
}

// Close implements [driver.Feed].
func (f *feed) Close() error { return nil }

var _ applier.Log = (*Log)(nil)
