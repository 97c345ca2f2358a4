// Package vitals notices that all decisions of an instance fail, whatever the cause is.
package vitals

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/waltz-log/waltz/waltz"
)

const (
	// A streak counts from failuresMin failures, and when it has lasted for lastsMin.
	failuresMin = 3
	lastsMin    = 5 * time.Second
	// endsAfter ends a streak without further failures: no request may come to prove a repair.
	endsAfter = 30 * time.Second
)

// Streak counts the decisions that have failed in a row. The zero value is ready to use, and its methods
// may be called concurrently.
type Streak struct {
	failures atomic.Int64

	mu     sync.Mutex
	first  time.Time
	last   time.Time
	reason error
}

// Failed records a decision that has failed through no fault of its caller.
func (s *Streak) Failed(reason error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if time.Since(s.last) >= endsAfter {
		s.End()
	}
	s.last = time.Now()
	s.reason = reason
	if s.failures.Add(1) == 1 {
		s.first = s.last
	}
}

// End forgets the failures.
func (s *Streak) End() {
	if s.failures.Load() != 0 { // each commit calls End, and a load needs no exclusive cache line
		s.failures.Store(0)
	}
}

// Err returns an error while the streak counts. One refusal by the log's policy is enough for that.
func (s *Streak) Err() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	n := s.failures.Load()
	lasts := n >= failuresMin && time.Since(s.first) >= lastsMin
	denied := n > 0 && errors.Is(s.reason, waltz.ErrDenied)
	if time.Since(s.last) >= endsAfter || !lasts && !denied {
		return nil
	}
	return fmt.Errorf("its decisions fail, and none commits: %w", s.reason)
}
