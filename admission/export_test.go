package admission

import "time"

// NoteLag acts as if a review had just waited for a core, which never happens in virtual time.
func (g *Gate) NoteLag() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.lagged = time.Now()
}
