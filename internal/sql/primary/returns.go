package primary

import (
	"maps"
	"time"
)

// returns notices a balancer over several primaries that the probes can't see, such as one that picks
// the server with the fewest connections. Its sign is that new connections keep returning to
// primaries that the pools have just left.
type returns struct {
	left             map[string]time.Time // when each primary was left
	previous, latest time.Time            // the last two returns
}

// returnsWithin is how long a primary that was left, and a return to it, are remembered.
const returnsWithin = 10 * time.Minute

// leave records that a connection to a server was retired or closed.
func (r *returns) leave(s Server) {
	if !s.Primary {
		return
	}
	if r.left == nil {
		r.left = map[string]time.Time{}
	}
	maps.DeleteFunc(r.left, func(_ string, at time.Time) bool { return time.Since(at) > returnsWithin })
	r.left[s.ID] = time.Now()
}

// connected records the server of a new connection.
func (r *returns) connected(s Server) {
	if !s.Primary || time.Since(r.left[s.ID]) > returnsWithin {
		return
	}
	delete(r.left, s.ID)
	r.previous = r.latest
	r.latest = time.Now()
}

// frequent reports whether there were two returns lately. One may be an operator who switches back.
func (r *returns) frequent() bool { return time.Since(r.previous) < returnsWithin }
