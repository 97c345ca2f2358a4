package primary

import (
	"sync/atomic"
	"time"

	"github.com/waltz-log/waltz/internal/base/parallel"
)

// Lifetime is the age after which a pool no longer uses a connection. It limits the harm of a change
// that a [Watcher] can't see. pgxpool has the same default.
const Lifetime = time.Hour

// Server is what a server says about itself.
type Server struct {
	// ID differs between any two running servers, even if one is a physical copy of the other.
	ID string
	// Primary is false for a replica.
	Primary bool
	// Host is its network address, if connections must not hold up its shutdown: see [ClosedError].
	Host string
}

// ClosedError is the error of a probe that some hosts have refused, because they start or shut down.
type ClosedError struct{ Hosts []string }

func (*ClosedError) Error() string { return "the server takes no connections" }

// Conn is a connection that a [Watcher] tracks.
type Conn struct {
	watcher   *Watcher
	interrupt func()
	closed    <-chan struct{}
	added     time.Time
	retired   atomic.Bool

	// server is guarded by the watcher's lock. Its ID is empty until Identify, and Primary stays true.
	server Server
}

// Retired reports whether the pool must close the connection instead of using it again. c may be nil.
func (c *Conn) Retired() bool { return c != nil && c.retired.Load() }

// Identify records the connection's server. If that is a new one, the watcher probes at once.
func (c *Conn) Identify(s Server) {
	w := c.watcher
	w.mu.Lock()
	defer w.mu.Unlock()
	c.server = s
	if w.current == "" {
		w.current = s.ID
	}
	w.returns.connected(s)
	if s.Primary && s.ID != w.current && !w.returns.frequent() {
		parallel.Wake(w.wake)
	}
}

// Forget stops tracking a connection whose server refuses to say who it is.
func (c *Conn) Forget() {
	c.watcher.mu.Lock()
	defer c.watcher.mu.Unlock()
	delete(c.watcher.conns, c)
}

// identifyMax is how long a connection may wait for its server's identity while later ones get theirs.
const identifyMax = 5 * time.Second

// action is what happens to a connection when the address leads to a server.
type action int

const (
	keep action = iota
	retire
	interrupt
)

// actionLocked implements the table of the package comment. The address has led to s at a time.
func (c *Conn) actionLocked(s Server, at time.Time) action {
	switch {
	case c.server.ID == "" && at.Sub(c.added) > identifyMax:
		return interrupt
	case c.server.ID == "" || c.server.ID == s.ID || c.added.After(at):
		return keep
	case s.Primary && c.watcher.returns.frequent():
		return retire
	case s.Primary && (c.server.Primary || c.watcher.options.Writes):
		return interrupt
	case c.server.Primary || c.Retired():
		return keep
	}
	return retire
}
