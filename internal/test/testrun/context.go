package testrun

import (
	"context"
	"sync"
	"testing"
	"time"
)

// Overdue returns a context whose deadline has passed, and that ends only a moment later.
// On a busy machine, any context with a deadline can be in that state.
func Overdue(t testing.TB) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	t.Cleanup(cancel)
	return overdue{ctx, time.Now()}
}

type overdue struct {
	context.Context
	deadline time.Time
}

func (o overdue) Deadline() (time.Time, bool) { return o.deadline, true }

// Expiring returns a context that ends with [context.DeadlineExceeded] when expire is called.
// So a test lets time run out at the right step, however slow the machine is.
func Expiring(t testing.TB) (ctx context.Context, expire func()) {
	e := expiring{context.Background(), make(chan struct{})}
	expire = sync.OnceFunc(func() { close(e.done) })
	t.Cleanup(expire)
	return e, expire
}

type expiring struct {
	context.Context
	done chan struct{}
}

func (e expiring) Done() <-chan struct{} { return e.done }

func (e expiring) Err() error {
	select {
	case <-e.done:
		return context.DeadlineExceeded
	default:
		return nil
	}
}
