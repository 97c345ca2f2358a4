package failover

import (
	"context"
	"fmt"
	"time"
)

const (
	// continueMax is the promise: so long after the address has moved, everything works again.
	continueMax = 30 * time.Second

	// patience limits the waits for which nothing is promised.
	patience = time.Minute
)

// until is like process.Until, for conditions that cost queries: it tries less and less often. It
// returns the last error that the end of ctx has not caused.
func until(ctx context.Context, alive func() bool, try func(context.Context) error) error {
	var last error
	for pause := 50 * time.Millisecond; ; pause = min(2*pause, 500*time.Millisecond) {
		err := try(ctx)
		if err == nil {
			return nil
		}
		if last == nil || ctx.Err() == nil {
			last = err
		}
		if !alive() {
			return fmt.Errorf("a process has ended: %w", last)
		}
		if !wait(ctx, pause) {
			return last
		}
	}
}

// wait returns false if ctx ends before the time has passed.
func wait(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(d):
		return true
	}
}
