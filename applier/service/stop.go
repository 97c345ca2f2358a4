package service

import (
	"context"
	"errors"
	"sync"
	"time"
)

// drainMax is how long decisions that have begun may take after the context has ended.
const drainMax = 10 * time.Second

// stop is the orderly end of a service.
type stop struct {
	limit time.Duration // Options.StopMax
	begun chan struct{}
	begin func() time.Time // closes begun, and returns the time of the first call
}

func newStop(limit time.Duration) stop {
	begun := make(chan struct{})
	begin := sync.OnceValue(func() time.Time {
		close(begun)
		return time.Now()
	})
	return stop{limit: limit, begun: begun, begin: begin}
}

// finish calls shutdown with the time that running work has left. Reaching the limit of the stop is no error.
func (s stop) finish(ctx context.Context, shutdown func(context.Context) error) error {
	left := drainMax
	if began := s.begin(); s.limit > 0 {
		left = min(left, s.limit-time.Since(began))
	}

	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), left)
	defer cancel()
	err := shutdown(ctx)
	if s.limit > 0 && errors.Is(err, context.DeadlineExceeded) {
		return nil
	}
	return err
}
