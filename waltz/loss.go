package waltz

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/waltz/internal/witness"
)

// Loss says that the log no longer has transactions that a client has seen as committed. Its
// database has failed over to a standby that lacked them, or its folder was set back, for example.
type Loss struct {
	Partition Partition
	ID        ID    // the last lost transaction that the client has seen
	Stamp     Stamp // of that transaction
}

// Losses returns the losses that the client has noticed, the oldest first, and a channel that is
// closed at the next one. Don't change the slice. The client also logs each loss.
//
// It compares what it has seen with the log after a broken stream or a change of the store session,
// and in each call of [Client.HighWaterMark] or [Client.Ends].
func (c *Client) Losses() (all []Loss, more <-chan struct{}) {
	now := c.watcher.losses.Load()
	return slices.Clip(now.all), now.more
}

// losses is replaced at each loss. So a service can look at it in each decision, without a lock.
type losses struct {
	all  []Loss
	more chan struct{}
}

// watcher compares what the client has seen with the log.
type watcher struct {
	c      *Client
	seen   []witness.Partition
	doubts []atomic.Int64 // by partition: requests for a comparison; a goroutine runs while there are any

	comparing sync.Mutex   // no comparison returns before an earlier one has stored its loss
	compared  []comparison // by partition: the last one; guarded by comparing
	losses    atomic.Pointer[losses]
}

// comparison says what an owner has compared with the log.
type comparison struct {
	owner  string // its address
	stamp  Stamp  // of the partition's last transaction at that time
	points []txn.Point
}

func newWatcher(c *Client, partitions int) *watcher {
	w := &watcher{c: c, seen: make([]witness.Partition, partitions), doubts: make([]atomic.Int64, partitions)}
	w.compared = make([]comparison, partitions)
	w.losses.Store(&losses{more: make(chan struct{})})
	return w
}

// see notes a committed transaction. Call it before the application learns of the transaction.
func (w *watcher) see(p Partition, id ID, stamp Stamp) {
	if w.seen[p].See(txn.Point{ID: id, Stamp: stamp}) {
		w.doubt(p)
	}
}

// doubt compares a partition in the background, as soon as it has an owner.
func (w *watcher) doubt(p Partition) {
	w.c.mu.Lock()
	defer w.c.mu.Unlock()
	w.doubtLocked(p)
}

// doubtLocked is doubt for a caller that holds Client.mu.
func (w *watcher) doubtLocked(p Partition) {
	if w.c.closed || w.doubts[p].Add(1) > 1 {
		return
	}
	w.c.tasks.Go(func() {
		for n := w.doubts[p].Load(); n > 0; n = w.doubts[p].Add(-n) {
			_ = w.c.retry(w.c.ctx, p, func(ctx context.Context, l *link) error { // the application's calls get the same error
				_, err := l.bounds(ctx, p)
				return err
			})
		}
	})
}

// leftLocked doubts the used partitions of a server whose stream has ended, and those that have moved.
func (w *watcher) leftLocked(left func(p int) bool) {
	for p := range w.seen {
		if left(p) && w.seen[p].Used() {
			w.doubtLocked(Partition(p))
		}
	}
}

// compare reports a loss if the log has not kept all points.
func (w *watcher) compare(p Partition, c comparison, kept []ID) {
	if len(kept) != len(c.points) {
		return // it has not answered for them
	}
	w.comparing.Lock()
	defer w.comparing.Unlock()
	w.compared[p] = c
	lost := w.seen[p].Compare(c.points, kept)
	if lost.ID == None {
		return
	}
	w.c.log.Error("the log has lost committed transactions that this client has seen: check what was derived from them",
		"partition", p, "last_lost", lost.ID, "stamp", lost.Stamp)
	before := w.losses.Load()
	loss := Loss{Partition: p, ID: lost.ID, Stamp: lost.Stamp}
	w.losses.Store(&losses{all: append(before.all, loss), more: make(chan struct{})})
	close(before.more)
}

// expected returns where a partition must end at least. If it ends there, or later with the same stamp, the client
// has no loss to find. owner is the server that has confirmed that stamp. It is "" if only a new comparison can tell.
func (w *watcher) expected(p Partition) (least End, owner string) {
	w.comparing.Lock()
	defer w.comparing.Unlock()

	last := w.compared[p]
	least = End{ID: None, Stamp: last.stamp}
	for _, seen := range w.seen[p].Points() {
		if seen.Stamp == last.stamp {
			least = seen
		} else if !slices.Contains(last.points, seen) {
			return least, ""
		}
	}
	return least, last.owner
}
