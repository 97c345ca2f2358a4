// Package rounds lets concurrent callers share a question whose answer must not be older than their calls.
//
// A caller never joins a question that is on its way, because that one may miss what has happened just before the
// call. It joins the next round instead. No timer is involved: a round begins at once, unless too many are running.
package rounds

import (
	"context"
	"maps"
	"runtime"
	"slices"
	"sync"
)

const (
	// runningMax is how many rounds may be on their way at once. With only one, callers would often wait for two round trips.
	runningMax = 2
	// crowd is the number of callers in a round from which the next one waits for it. Under such a load, fewer and
	// larger rounds save more time than that wait costs.
	crowd = 6
)

// Question is asked about keys of type K, and has an answer of type A. Set its fields before the first use. Its
// methods may be called concurrently.
type Question[K comparable, A any] struct {
	// Ask asks once, about the keys of all callers of a round. Its context ends when none of them waits any more.
	Ask func(ctx context.Context, keys []K) (A, error)
	// Life is the parent of the contexts of Ask.
	Life context.Context
	// Go runs a function in a goroutine that its owner waits for.
	Go func(func())

	mu      sync.Mutex
	next    *round[K, A] // has not begun yet; nil if nobody waits for one
	running int          // goroutines that take the next round
	crowded bool         // the last round had a crowd
}

// round is one call of Ask.
type round[K comparable, A any] struct {
	ctx    context.Context
	cancel context.CancelFunc

	// The question's lock guards these. The keys don't change after the round has begun.
	keys    map[K]struct{}
	callers int

	done   chan struct{} // closed when the rest is set
	answer A
	err    error
}

// Answer returns the result of a call of Ask that began after this call. Other callers get the same answer, so don't change it.
func (q *Question[K, A]) Answer(ctx context.Context, keys ...K) (answer A, _ error) {
	if err := ctx.Err(); err != nil {
		return answer, err
	}

	r, start := q.join(keys)
	if start {
		q.Go(q.run)
	}

	select {
	case <-r.done:
		return r.answer, r.err
	case <-ctx.Done():
		q.leave(r)
		return answer, ctx.Err()
	}
}

// join adds a caller to the next round. It reports whether the caller must start a goroutine.
func (q *Question[K, A]) join(keys []K) (_ *round[K, A], start bool) {
	q.mu.Lock()
	defer q.mu.Unlock()

	if q.next == nil {
		q.next = &round[K, A]{keys: map[K]struct{}{}, done: make(chan struct{})}
		q.next.ctx, q.next.cancel = context.WithCancel(q.Life)
		start = q.running < q.roomLocked()
	}
	if start {
		q.running++
	}

	q.next.callers++
	for _, key := range keys {
		q.next.keys[key] = struct{}{}
	}
	return q.next, start
}

// roomLocked returns how many goroutines may run.
func (q *Question[K, A]) roomLocked() int {
	if q.crowded {
		return 1
	}
	return runningMax
}

// leave removes a caller that has given up. The last one ends the round, so that a question without an answer
// can't hold up later ones forever.
func (q *Question[K, A]) leave(r *round[K, A]) {
	q.mu.Lock()
	defer q.mu.Unlock()

	r.callers--
	if r.callers > 0 {
		return
	}
	r.cancel()
	if q.next == r {
		q.next = nil
	}
}

// run asks one round after the other, until nobody waits.
func (q *Question[K, A]) run() {
	for r := q.take(); r != nil; r = q.take() {
		r.answer, r.err = q.Ask(r.ctx, slices.Collect(maps.Keys(r.keys)))
		r.cancel()
		close(r.done)
	}
}

// take begins the next round. If it returns nil, the goroutine must end.
func (q *Question[K, A]) take() *round[K, A] {
	runtime.Gosched() // one answer wakes many callers, and those that ask again at once should share a round

	q.mu.Lock()
	defer q.mu.Unlock()

	r := q.next
	if r == nil || q.running > q.roomLocked() { // in the second case, another goroutine takes it
		q.running--
		return nil
	}

	q.next = nil
	q.crowded = r.callers >= crowd
	return r
}
