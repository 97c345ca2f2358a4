package service

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cenkalti/backoff/v7"
)

// The pauses between two tries while the database has trouble, and the time between two log
// lines about it.
const (
	retryPauseMin = 100 * time.Millisecond
	retryPauseMax = 5 * time.Second
	troubleEvery  = 30 * time.Second
)

// Retry calls do again while the database has trouble that goes away by itself. It returns nil
// when do succeeds, and any other error at once. If ctx ends, it returns the last error.
func (s *Service) Retry(ctx context.Context, do func() error) error {
	pauses := &backoff.ExponentialBackOff{InitialInterval: retryPauseMin, MaxInterval: retryPauseMax, Multiplier: 2, RandomizationFactor: 0.5}
	pauses.Reset()
	for {
		err := do()
		if err == nil {
			s.trouble.over(s.logger)
			return nil
		}
		if !s.Passes(err) {
			return err
		}
		s.trouble.tell(s.logger, err)
		t := time.NewTimer(pauses.NextBackOff())
		select {
		case <-t.C:
		case <-ctx.Done():
			t.Stop()
			return err
		}
	}
}

// trouble logs the trouble of the database. Many requests have it at the same time. Together
// they log one line when it begins, one every half minute while it lasts, and one when it is
// over.
type trouble struct {
	lasts  atomic.Bool // true: the trouble was logged, and is not over
	mu     sync.Mutex
	began  time.Time
	logged time.Time
	tries  int
}

func (t *trouble) tell(logger *slog.Logger, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := time.Now()
	if t.tries++; now.Sub(t.logged) < troubleEvery { // even if the trouble was over in between
		return
	}
	if t.logged = now; !t.lasts.Swap(true) {
		t.began = now
	}
	logger.Warn("the database has trouble; trying again", "since", t.began.Format(time.RFC3339), "tries", t.tries, "error", err)
}

func (t *trouble) over(logger *slog.Logger) {
	if !t.lasts.Load() {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.lasts.Swap(false) {
		return
	}
	logger.Warn("the database is back", "after", fmt.Sprint(time.Since(t.began).Round(time.Millisecond)), "tries", t.tries)
	t.tries = 0
}
