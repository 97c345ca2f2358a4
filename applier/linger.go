package applier

import (
	"context"
	"time"
)

// busyMin is the number of transactions in a batch from which a partition counts as busy.
const busyMin = 8

// linger lets the next batch grow, if the last one shows that the partition is busy, and nobody waits for the
// tables. began is when that one was taken, and n its number of transactions.
func (w *worker[Tx, S]) linger(ctx context.Context, began time.Time, n int) {
	left := w.a.o.Linger - time.Since(began)
	if left <= 0 || n < busyMin {
		return
	}
	w.mu.Lock()
	q := w.queue
	w.mu.Unlock()
	if end, _ := q.reported(); int(end-w.row.HighWaterMark) < w.a.o.BatchTransactionsMax/2 && !w.wantedWithin(0) {
		w.pause(ctx, left)
	}
}

// wantedWithin reports whether somebody waits for the tables, or has begun to wait within some time.
func (w *worker[Tx, S]) wantedWithin(d time.Duration) bool {
	select {
	case <-w.wanted: // of a call that has its answer, unless it is among the waiters
	default:
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.waiters) > 0 || time.Since(w.wantedAt) < d
}

// pause waits for some time, or until somebody begins to wait for the tables.
func (w *worker[Tx, S]) pause(ctx context.Context, d time.Duration) {
	over := time.NewTimer(d)
	defer over.Stop()
	select {
	case <-over.C:
	case <-w.wanted:
	case <-ctx.Done():
	}
}
