// Package grace gives a call to a database a moment to finish after its context was canceled.
// Drivers end a call by breaking its connection, and the server logs that as an error. So without
// the moment, each clean stop and each client that hangs up could leave errors there.
package grace

import (
	"context"
	"errors"
	"sync/atomic"
	"time"
)

// Period is how long a call may continue.
const Period = 500 * time.Millisecond

// After returns how long a call may continue after ctx has ended. A deadline is not extended.
func After(ctx context.Context) time.Duration {
	if errors.Is(ctx.Err(), context.Canceled) {
		return Period
	}
	return 0
}

// AfterFunc is like [context.AfterFunc], but calls f later, by [After].
func AfterFunc(ctx context.Context, f func()) (stop func() bool) {
	var settled atomic.Bool
	unwatch := context.AfterFunc(ctx, func() {
		time.AfterFunc(After(ctx), func() {
			if !settled.Swap(true) {
				f()
			}
		})
	})
	return func() bool {
		unwatch()
		return !settled.Swap(true)
	}
}

// Context returns a context that ends later than ctx, by [After], unless ctx has ended already.
// Call release when the call is over. That does not end the context.
func Context(ctx context.Context) (_ context.Context, release func()) {
	if ctx.Done() == nil || ctx.Err() != nil {
		return ctx, func() {}
	}
	l := &late{ctx, make(chan struct{})}
	stop := AfterFunc(ctx, func() { close(l.done) })
	return l, func() { stop() }
}

// late has the values, the deadline and at last the error of another context.
type late struct {
	context.Context
	done chan struct{}
}

func (l *late) Done() <-chan struct{} { return l.done }

func (l *late) Err() error {
	select {
	case <-l.done:
		return l.Context.Err()
	default:
		return nil
	}
}
