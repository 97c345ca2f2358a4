package backfill

import (
	"context"
	"errors"
	"sync"

	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/txcontext"
)

// state is what the keeper tells others: it is working, blocked or ready. Ready is final.
type state struct {
	ready     chan struct{} // is closed when the indexes are ready
	readyOnce sync.Once

	mu      sync.Mutex
	reason  error         // why they are not; nil if nothing is known
	blocked bool          // waiting does not help
	changed chan struct{} // is closed and replaced when the state becomes blocked
}

func newState() *state { return &state{ready: make(chan struct{}), changed: make(chan struct{})} }

func (s *state) setReady() { s.readyOnce.Do(func() { close(s.ready) }) }

func (s *state) isReady() bool {
	return parallel.Closed(s.ready)
}

// work says what the keeper is doing.
func (s *state) work(doing error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.reason = doing
	s.blocked = false
}

func (s *state) block(reason error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.reason = reason
	s.blocked = true
	close(s.changed)
	s.changed = make(chan struct{})
}

func (s *state) problem() error {
	if s.isReady() {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.reason
}

func (s *state) await(ctx, life context.Context) error {
	for !s.isReady() {
		s.mu.Lock()
		reason := s.reason
		blocked := s.blocked
		changed := s.changed
		s.mu.Unlock()
		if blocked {
			return reason
		}
		select {
		case <-s.ready:
		case <-changed:
		case <-life.Done():
			return txcontext.ErrClosed
		case <-ctx.Done():
			return errors.Join(s.problem(), context.Cause(ctx))
		}
	}
	return nil
}
