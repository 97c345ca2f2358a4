package applier

import (
	"context"
	"time"
)

const (
	// busyMin is the number of transactions in a batch from which a partition counts as busy.
	busyMin = 8
	// unreadAfter is how long after the last call of WaitFor or Announce the tables count as unread.
	unreadAfter = time.Second
)

// noteAsked records that somebody reads the tables.
func (p *partition) noteAsked() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.askedAt = time.Now()
}

// unread reports whether nobody has asked this instance for the tables lately. Then even small batches may wait for
// each other. Otherwise that would delay the next call, which would more often find the tables behind.
func (w *worker) unread() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return time.Since(w.askedAt) >= unreadAfter
}

// linger lets the next batch grow, if the partition is busy or unread, and nobody waits for the tables. began is when
// the last batch was taken, and n its number of transactions. So a transaction after a quiet period never waits.
func (w *worker) linger(ctx context.Context, began time.Time, n int) {
	left := w.a.o.Linger - time.Since(began)
	if left <= 0 {
		return
	}
	if n < busyMin && !w.unread() {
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
func (w *worker) wantedWithin(d time.Duration) bool {
	select {
	case <-w.wanted: // of a call that has its answer, unless it is among the waiters
	default:
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.waiters) > 0 || time.Since(w.wantedAt) < d
}

// pause waits for some time, or until somebody begins to wait for the tables.
func (w *worker) pause(ctx context.Context, d time.Duration) {
	over := time.NewTimer(d)
	defer over.Stop()
	select {
	case <-over.C:
	case <-w.wanted:
	case <-ctx.Done():
	}
}
