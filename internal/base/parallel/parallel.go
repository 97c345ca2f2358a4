// Package parallel starts and wakes goroutines.
package parallel

import (
	"context"
	"sync"

	"golang.org/x/sync/errgroup"
)

// Each calls do for the numbers from 0 to n-1, at most limit at a time, and waits for all calls.
// The first error cancels the context of the other calls, and is returned.
func Each[N ~int | ~int32](ctx context.Context, n, limit int, do func(context.Context, N) error) error {
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(limit)
	for i := range n {
		g.Go(func() error { return do(ctx, N(i)) })
	}
	return g.Wait()
}

// Collect is like [Each], and also returns the results in the order of the numbers.
func Collect[N ~int | ~int32, T any](ctx context.Context, n, limit int, get func(context.Context, N) (T, error)) ([]T, error) {
	all := make([]T, n)
	return all, Each(ctx, n, limit, func(ctx context.Context, i N) (err error) {
		all[i], err = get(ctx, i)
		return err
	})
}

// Start runs each function in a goroutine. stop cancels their context, and waits until they have returned.
func Start(ctx context.Context, all ...func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	for _, run := range all {
		running.Go(func() { run(ctx) })
	}
	return func() {
		cancel()
		running.Wait()
	}
}

// Wake makes a channel of capacity 1 readable. It never blocks, so several calls may wake the reader only once.
func Wake(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// Closed reports whether a channel is closed, without waiting. Nobody may send on the channel.
func Closed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
