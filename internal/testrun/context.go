package testrun

import (
	"context"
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
