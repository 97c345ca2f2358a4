package api

import (
	"fmt"
	"sync"
	"time"

	"github.com/waltz-log/waltz/waltz"
)

// circuitGrace is how long the log can be unreachable before writes fail at once. A server can restart in this time.
const circuitGrace = time.Second

// Circuit is a circuit breaker for writes. While the log can't be reached, it lets one write at a time
// through, whose append makes the client connect again. It refuses the others, which would only time out.
type Circuit struct {
	mu      sync.Mutex
	streams int       // open connections
	open    bool      // the last one has ended
	since   time.Time // when the first write came after that
	trying  bool      // a write was let through, and has not ended
}

// Hooks returns the hooks through which the log's client tells the circuit about its connections.
func (c *Circuit) Hooks() waltz.Hooks {
	return waltz.Hooks{Connected: func(string) { c.count(1) }, Disconnected: func(string, int, error) { c.count(-1) }}
}

func (c *Circuit) count(streams int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.streams += streams
	c.open, c.since = c.streams == 0, time.Time{}
}

// enter lets a write through, or says why not. Call leave when the write has ended.
func (c *Circuit) enter() (leave func(), _ error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.open && c.since.IsZero() {
		c.since = time.Now()
	}
	if !c.open || time.Since(c.since) < circuitGrace {
		return func() {}, nil
	}
	if c.trying {
		return nil, fmt.Errorf("the log is unreachable: %w", waltz.ErrUnavailable)
	}
	c.trying = true
	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.trying = false
	}, nil
}
