package sinks

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/matview/fill"
	"github.com/waltz-log/waltz/internal/sql/sqlviews"
	"github.com/waltz-log/waltz/sinks/internal/registry"
)

const (
	// readersWait is how long a change is tried while readers are in its way.
	readersWait = time.Minute
	// readersPause is the longest time between two attempts, in which readers are not disturbed.
	readersPause = time.Second
	// remindEvery is how often the log says who is in the way.
	remindEvery = 10 * time.Second
)

// waiter says who is in the way of a change.
type waiter struct {
	log  *slog.Logger
	said time.Time
}

// waits reports whether an error means that readers, another process's fill or a failover were in the way.
func (w *waiter) waits(err error) bool {
	if otherFill(err) {
		w.remind(slog.LevelInfo, "waiting for another process's fill of materialized views")
		return true
	}
	if errors.Is(err, sqlviews.ErrChanged) || errors.Is(err, sqlviews.ErrInUse) {
		w.remind(slog.LevelWarn, "a change is tried again", "reason", err)
		return true
	}
	e, is := errors.AsType[*registry.InUseError](err)
	if is {
		w.remind(slog.LevelWarn, "waiting for the transactions of readers to end", "on", strings.Join(e.Names, ", "), "readers", e.By)
	}
	return is
}

func otherFill(err error) bool {
	return errors.Is(err, fill.ErrBusy) || errors.Is(err, fill.ErrOvertaken)
}

func (w *waiter) remind(level slog.Level, message string, args ...any) {
	if time.Since(w.said) >= remindEvery {
		w.log.Log(context.Background(), level, message, args...)
		w.said = time.Now()
	}
}

// retry calls change until nobody is in its way. It waits for readers for at most [readersWait].
func (w *waiter) retry(ctx context.Context, change func() error) error {
	var blocked time.Time // since when readers are in the way
	pauses := retry.Backoff{Min: readersPause / 8, Max: readersPause}
	for {
		err := change()
		if !w.waits(err) {
			return err
		}
		if blocked.IsZero() || otherFill(err) {
			blocked = time.Now()
		}
		if time.Since(blocked) > readersWait {
			return fmt.Errorf("%w: try again when those transactions have ended", err)
		}
		if pauses.Wait(ctx) != nil {
			return errors.Join(err, context.Cause(ctx))
		}
	}
}
