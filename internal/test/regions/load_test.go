//go:build regions

package regions

import (
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/waltz-log/waltz/internal/base/retry"
)

// load is a group of callers, each of which makes one transfer after another.
type load struct {
	*books
	callers  []caller
	stopping atomic.Bool
	running  atomic.Int64
}

// usualLoad has a caller for each active site and each partition, so it notices any pause.
func (b *books) usualLoad() *load {
	var callers []caller
	var payees []int
	for _, in := range b.partitions {
		callers = append(callers, caller{"a", in[0]}, caller{"b", in[1]})
		payees = append(payees, in[2:]...)
	}
	return b.startLoad(callers, payees, 100*time.Millisecond)
}

func (b *books) startLoad(callers []caller, payees []int, rest time.Duration) *load {
	l := &load{books: b, callers: callers}
	ctx := b.t.Context()
	for _, c := range callers {
		l.running.Add(1)
		go func() {
			defer l.running.Add(-1)
			for ctx.Err() == nil && !l.stopping.Load() {
				b.pay(ctx, c, payees[rand.IntN(len(payees))])
				retry.Sleep(ctx, rest)
			}
		}()
	}
	return l
}

// stop returns when each transfer that was begun is acknowledged.
func (l *load) stop() {
	l.stopping.Store(true)
	await(l.t, "the last answers", func() error { return unless(l.running.Load() == 0, "the last failure: %v", l.failure()) })
}

// awaitTransfers waits until each caller outside a lost site has made so many new transfers.
func (l *load) awaitTransfers(n int) {
	since := time.Now()
	for _, c := range l.callers {
		if l.net.isCut(c.site) {
			continue
		}
		await(l.t, "transfers in site "+c.site, func() error {
			done := l.acknowledged(func(t transfer) bool { return t.caller == c && t.sent.After(since) })
			return unless(len(done) >= n, "%d of %d are done; the last failure: %v", len(done), n, l.failure())
		})
	}
}

// longestWait returns the time of the slowest transfer since a moment, with all its retries. It
// skips the callers of one site.
func (l *load) longestWait(since time.Time, skipped string) (longest time.Duration) {
	for _, t := range l.all() {
		if t.site != skipped && t.acknowledged.After(since) {
			longest = max(longest, t.took())
		}
	}
	return longest
}

// lose cuts a site off, and returns the pause of the others.
func (l *load) lose(site string) time.Duration {
	cutAt := time.Now()
	l.net.cut(site)
	l.awaitTransfers(40) // these outlast the cluster's timeouts, so a late pause counts, too
	return l.longestWait(cutAt, site)
}
