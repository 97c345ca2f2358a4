package dbtest

import (
	"context"
	"fmt"
	"time"
)

// startTimeout is the longest time that a server may take to start or to stop. It
// includes a recovery on a busy machine.
const startTimeout = 2 * time.Minute

// until calls try again and again until it succeeds. It gives up after startTimeout, or
// when ended is closed.
func until(ended <-chan struct{}, what string, try func(ctx context.Context) error) error {
	ctx, cancel := context.WithTimeout(context.Background(), startTimeout)
	defer cancel()
	for {
		err := try(ctx)
		if err == nil {
			return nil
		}
		select {
		case <-ended:
			return fmt.Errorf("%s: it ended: %w", what, err)
		case <-ctx.Done():
			return fmt.Errorf("%s: not within %s: %w", what, startTimeout, err)
		case <-time.After(20 * time.Millisecond):
		}
	}
}

// waitGone waits until processes have ended that are not children of this process.
func waitGone(pids []int) error {
	return until(nil, "wait for the end of a server's processes", func(context.Context) error {
		for _, pid := range pids {
			if running(pid) {
				return fmt.Errorf("process %d is still there", pid)
			}
		}
		return nil
	})
}

// running reports whether a process is running. It is false for a zombie.
func running(pid int) bool {
	fields := status(fmt.Sprintf("/proc/%d/stat", pid))
	return len(fields) > 0 && fields[0] != "Z"
}
