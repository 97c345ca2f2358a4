package waltz

import (
	"runtime"
	"sync"

	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/waltz/internal/codec"
)

// groupBytes is the size of a message of appends, unless a single transaction is
// larger. The message with its own fields fits a buffer of 32 KiB.
const groupBytes = 32<<10 - 128

// wakeSenderLocked makes sure that waiting appends are sent. It asks for a stream if there
// is none. Otherwise it wakes the sender, unless a goroutine is sending already.
func (l *link) wakeSenderLocked() {
	switch {
	case l.lane.Waiting() == 0:
	case l.stream == nil:
		parallel.Wake(l.demand)
	case !l.sending:
		parallel.Wake(l.work)
	}
}

// claimLocked makes the caller the one goroutine that sends. It returns false if
// another one is sending or there is nothing to send.
func (l *link) claimLocked() bool {
	if l.sending || l.holds > 0 || l.stream == nil || !l.lane.Sendable() {
		return false
	}
	l.sending = true
	return true
}

// Hold keeps the next appends to a partition's server back until release is called, so that they share a flush.
// release may be called more than once.
func (c *Client) Hold(p Partition) (release func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	l := c.routes[p]
	if l == nil {
		return func() {}
	}
	l.holds++
	return sync.OnceFunc(func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		l.holds--
		l.wakeSenderLocked()
	})
}

// send is the sender goroutine.
func (l *link) send() {
	for {
		select {
		case <-l.ctx.Done():
			return
		case <-l.work:
		}
		runtime.Gosched()
		l.c.mu.Lock()
		mine := l.claimLocked()
		l.c.mu.Unlock()
		for mine {
			mine = l.pump()
			runtime.Gosched()
		}
	}
}

// pumpOnce sends one message, and leaves the rest to the sender. The caller must have
// claimed the link.
func (l *link) pumpOnce() {
	if l.pump() {
		l.c.mu.Lock()
		l.sending = false
		l.wakeSenderLocked()
		l.c.mu.Unlock()
	}
}

// pump sends one message of waiting appends. The caller must have claimed the link.
// If pump returns true, there is more to send, and the caller still has the claim.
func (l *link) pump() bool {
	l.c.mu.Lock()
	stream := l.stream
	g := codec.Group{Pool: l.c.pool}
	if stream == nil || !l.lane.Sendable() || !l.fillLocked(&g) {
		l.sending = false
		l.c.mu.Unlock()
		return false
	}
	l.c.mu.Unlock()

	err := stream.SendMsg(&g) // if it fails, the receiver gets the reason

	l.c.mu.Lock()
	defer l.c.mu.Unlock()
	if err == nil && l.lane.Sendable() {
		return true
	}
	l.sending = false
	l.wakeSenderLocked() // a new stream may have opened in the meantime
	return false
}

// fillLocked encodes the next message. It copies the bodies while it holds the lock,
// because afterwards their attempts may be answered and used again. It returns false
// if all attempts wait for others that they rest on.
func (l *link) fillLocked(g *codec.Group) bool {
	first, group := l.lane.Next(groupBytes)
	if len(group) == 0 {
		return false
	}
	size := 0
	for _, a := range group {
		size += len(a.Body) + codec.Framing
	}
	key := ""
	if l.first {
		key, l.first = l.c.cluster.key, false
	}
	g.Begin(size, first, key)
	for _, a := range group {
		if a.BasesCommitted() {
			codec.SetAfterCommitted(a.Body)
		}
		g.Add(a.Body, a.SentMark, a.Unsure)
	}
	return true
}
