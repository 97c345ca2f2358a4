package applier

import (
	"context"
	"sync"
	"time"

	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/applier/internal/history"
	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/waltz"
)

// queue connects the goroutine that receives and decodes transactions with the one that
// applies them. It has one batch, which grows until it is taken. So everything that
// arrives while a batch is being written becomes the next batch. When the queue is full,
// the receiver waits, and so does the feed (I9).
type queue struct {
	transactionsMax int
	bytesMax        int
	backlogFactor   int
	complete        bool // the feed must not leave anything out

	last waltz.ID // everything up to it was added; only the receiver uses it

	mu      sync.Mutex
	filling *batch
	err     error         // why the feed has ended, or nil
	news    chan struct{} // gets a token when the batch has grown, or the feed has ended
	space   chan struct{} // gets a token when the batch was taken

	// A handler may wait while it decodes, under mu. So the status has a lock of its own, inside mu.
	reporting sync.Mutex
	end       waltz.ID  // last transaction of the log, as last reported
	oldest    time.Time // commit time of the first transaction in filling
}

// chunk is the largest number of transactions that are decoded before the receiver
// checks again whether the batch is wanted.
const chunk = 256

func newQueue(o Options, filling *batch, mark waltz.ID) *queue {
	filling.after = mark
	filling.mark = mark
	return &queue{
		transactionsMax: o.BatchTransactionsMax, bytesMax: o.BatchBytesMax, complete: o.UnknownHeaders == StopUnknown,
		backlogFactor: o.BacklogFactor, last: mark, filling: filling, end: mark,
		news: make(chan struct{}, 1), space: make(chan struct{}, 1),
	}
}

// read puts everything from the feed into the queue, until ctx or the feed ends. see checks each batch first.
func (q *queue) read(ctx context.Context, view string, feed driver.Feed, see func(*waltz.Batch) error) {
	for {
		in, err := feed.Next(ctx, chunk)
		if err == nil {
			err = see(&in)
		}
		if err == nil {
			err = q.put(ctx, view, in)
		}
		if err != nil {
			q.mu.Lock()
			q.err = err
			q.mu.Unlock()
			parallel.Wake(q.news)
			return
		}
	}
}

// put adds the transactions that have arrived. It returns an error if a transaction is
// missing between them and the earlier ones (I6), because the view would be wrong
// without it.
func (q *queue) put(ctx context.Context, view string, in waltz.Batch) error {
	if n := int(in.HighWaterMark-q.last) - len(in.Transactions) - in.Omitted; !q.complete && n != 0 {
		return gapError(view, in.Partition, q.last, in.HighWaterMark, n)
	}
	for len(in.Transactions) > 0 {
		n, err := q.fill(view, in)
		if err != nil {
			return err
		}
		in.Transactions = in.Transactions[n:]
		parallel.Wake(q.news)
		if len(in.Transactions) > 0 {
			select {
			case <-q.space:
			case <-ctx.Done():
				return ctx.Err()
			}
		}
	}
	return q.pass(view, in)
}

// fill adds transactions until the batch is full. It returns how many it has added.
func (q *queue) fill(view string, in waltz.Batch) (int, error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	defer func() { q.report(in.Committed) }()
	for i, c := range in.Transactions {
		if q.fullLocked(in.Committed - c.ID) {
			return i, nil
		}
		if err := q.check(view, c); err != nil {
			return i, err
		}
		q.filling.add(c)
		q.last, q.filling.mark, q.filling.stamp = c.ID, c.ID, c.Stamp
	}
	return len(in.Transactions), nil
}

// check returns an error unless c may follow the last transaction.
func (q *queue) check(view string, c waltz.Committed) error {
	if c.ID <= q.last || q.complete && c.ID != q.last+1 {
		return gapError(view, c.Partition, q.last, c.ID, 0)
	}
	return nil
}

// pass raises the mark past transactions that the feed has left out after the last
// one.
func (q *queue) pass(view string, in waltz.Batch) error {
	if in.HighWaterMark < q.last || q.complete && in.HighWaterMark != q.last {
		return gapError(view, in.Partition, q.last, in.HighWaterMark, 0)
	}
	q.mu.Lock()
	q.report(in.Committed)
	q.last, q.filling.mark, q.filling.stamp = in.HighWaterMark, in.HighWaterMark, in.Stamp
	q.mu.Unlock()
	parallel.Wake(q.news)
	return nil
}

// backlogMin is the number of missing transactions above which [Options.BacklogFactor] applies.
const backlogMin = 50_000

func (q *queue) fullLocked(behind waltz.ID) bool {
	factor := 1
	if behind > backlogMin {
		factor = q.backlogFactor
	}
	return len(q.filling.items)/factor >= q.transactionsMax || q.filling.bytes/factor >= q.bytesMax
}

// take returns the batch and replaces it by an empty one. It returns nil if the batch
// would not move the mark. If the feed has ended, it returns the reason after
// everything else was taken, or at once if the log has lost its tail.
func (q *queue) take(empty *batch) (*batch, error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	b := q.filling
	if b.mark == b.after || history.Refused(q.err) {
		return nil, q.err
	}
	empty.after = b.mark
	empty.began = b.stamp
	empty.mark, empty.stamp = b.mark, b.stamp
	q.filling = empty
	q.report(waltz.None)
	parallel.Wake(q.space)
	return b, nil
}

// report updates what reported returns. q.mu must be locked.
func (q *queue) report(committed waltz.ID) {
	q.reporting.Lock()
	defer q.reporting.Unlock()
	q.end = max(q.end, committed)
	q.oldest = q.filling.oldest
}

// reported returns the last transaction of the log, and the commit time of the oldest
// one that is waiting.
func (q *queue) reported() (end waltz.ID, oldest time.Time) {
	q.reporting.Lock()
	defer q.reporting.Unlock()
	return q.end, q.oldest
}
