package audit

import (
	"context"
	"slices"
	"sync"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/examples/ledger/ledger"
	"github.com/waltz-log/waltz/waltz"
)

// logUpTo hides the end of a log. It shows each partition only up to a transaction that the
// audit chooses. So a view of it has exactly the same high-water marks as another view.
// It also hides the entries that the other view knows to be void.
type logUpTo struct {
	applier.Log
	mu    sync.Mutex
	ends  []waltz.ID
	voids voids         // is replaced, but never changed
	moved chan struct{} // closed when ends change
}

func newLogUpTo(log applier.Log) *logUpTo {
	return &logUpTo{Log: log, ends: slices.Repeat([]waltz.ID{waltz.None}, log.Partitions()), moved: make(chan struct{})}
}

// goOn moves the ends forward. It never moves one back. v has the void transactions up to the new ends.
func (l *logUpTo) goOn(ends []waltz.ID, v voids) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.voids = v
	for p, end := range ends {
		l.ends[p] = max(l.ends[p], end)
	}
	close(l.moved)
	l.moved = make(chan struct{})
}

func (l *logUpTo) end(p waltz.Partition) (end waltz.ID, moved <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.ends[p], l.moved
}

// onlyEntries removes the entries of a batch's void transactions, and the locks of all that is no entry. The other
// view has passed those transactions, but a view without its Options.Ignore would wait before their locks.
func (l *logUpTo) onlyEntries(b waltz.Batch) waltz.Batch {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i, c := range b.Transactions {
		if c = l.voids.blank(c); !ledger.IsHeader(c.Header) {
			c = waltz.Committed{Partition: c.Partition, ID: c.ID, Stamp: c.Stamp, Header: headerBlank, Time: c.Time, Key: c.Key}
		}
		b.Transactions[i] = c
	}
	return b
}

// HighWaterMark implements applier.Log.
func (l *logUpTo) HighWaterMark(_ context.Context, p waltz.Partition) (waltz.ID, error) {
	end, _ := l.end(p)
	return end, nil
}

// Subscribe implements applier.Log.
func (l *logUpTo) Subscribe(ctx context.Context, o waltz.SubscribeOptions) (driver.Feed, error) {
	f, err := l.Log.Subscribe(ctx, o)
	if err != nil {
		return nil, err
	}
	return &feedUpTo{Feed: f, log: l, p: o.Partition, mark: o.From - 1, held: waltz.Batch{HighWaterMark: waltz.None}}, nil
}

// feedUpTo holds back the transactions that are above the end.
type feedUpTo struct {
	driver.Feed
	log  *logUpTo
	p    waltz.Partition
	mark waltz.ID    // high-water mark of what Next has returned
	held waltz.Batch // the rest of the last batch; empty if its mark is not above mark
}

// Next implements driver.Feed.
func (f *feedUpTo) Next(ctx context.Context, most int) (waltz.Batch, error) {
	for {
		end, moved := f.log.end(f.p)
		switch {
		case f.mark >= end:
			select {
			case <-moved:
			case <-ctx.Done():
				return waltz.Batch{}, context.Cause(ctx)
			}
		case f.held.HighWaterMark > f.mark:
			return f.log.onlyEntries(f.take(end)), nil
		default:
			var err error
			if f.held, err = f.Feed.Next(ctx, most); err != nil {
				return waltz.Batch{}, err
			}
		}
	}
}

// take returns the part of the held batch that is not above the end.
func (f *feedUpTo) take(end waltz.ID) waltz.Batch {
	b := f.held
	n := 0
	for n < len(b.Transactions) && b.Transactions[n].ID <= end {
		n++
	}
	f.held.Transactions = b.Transactions[n:]
	b.Transactions = b.Transactions[:n:n]
	if b.HighWaterMark > end {
		b.HighWaterMark, b.Stamp = end, 0
		b.Omitted = int(end-f.mark) - n
		f.held.Omitted -= b.Omitted
	}
	b.Committed = end
	f.mark = b.HighWaterMark
	return b
}
