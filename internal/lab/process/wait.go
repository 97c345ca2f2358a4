package process

import (
	"context"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/waltz-log/waltz/internal/base/retry"
)

const poll = 5 * time.Millisecond

// Until calls try again and again until it succeeds. It gives up when ctx ends, or when alive
// returns false. alive may be nil.
func Until(ctx context.Context, alive func() bool, try func(context.Context) error) error {
	for {
		err := try(ctx)
		if err == nil {
			return nil
		}
		if alive != nil && !alive() {
			return fmt.Errorf("it has ended: %w", err)
		}
		if retry.Sleep(ctx, poll) != nil {
			return fmt.Errorf("%w: %w", context.Cause(ctx), err)
		}
	}
}

// Tail returns the last lines of a log, for a message. If the file can't be read, it says why.
func Tail(file string, lines int) string {
	text, err := os.ReadFile(file)
	if err != nil {
		return err.Error()
	}
	all := strings.Split(strings.TrimSpace(string(text)), "\n")
	return strings.Join(all[max(0, len(all)-lines):], "\n")
}
