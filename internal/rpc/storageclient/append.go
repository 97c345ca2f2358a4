package storageclient

import (
	"fmt"
	"runtime"

	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/core/session"
	"github.com/waltz-log/waltz/internal/rpc/storagewire"
)

// groupBytes limits the size of a message, unless one frame is larger. Larger messages
// are not faster, and are answered later.
const groupBytes = 256 << 10

// TryAppend queues new records for the storage and returns at once. The frame must not be
// changed any more.
//
// done is called when the records are durable, or with an error. The error comes from the
// storage, for example [session.ErrFull], or says that the connection was lost. If the
// storage does not accept an append, it also refuses the later ones of that partition,
// since they do not follow its log. Calls of done come in the order of the appends of a
// partition, on a goroutine of the client. done must not block.
//
// If TryAppend returns an error, it does not call done. The error is [session.ErrBusy] if
// too much is waiting, or [ErrClosed].
func (c *Client) TryAppend(m session.Append, done func(session.Appended, error)) error {
	c.mu.Lock()
	l := &c.link
	switch {
	case l.closed != nil:
		c.mu.Unlock()
		return l.closed
	case l.bytes > 0 && l.bytes+cost(&m) > c.o.QueueBytes:
		c.mu.Unlock()
		return fmt.Errorf("%s has not answered %d bytes: %w", c.o.which(), c.o.QueueBytes, session.ErrBusy)
	}
	// gRPC blocks a sender while 64 KiB of its stream are not written to the socket. If
	// everything is answered, everything was written, so this goroutine can send without
	// blocking.
	direct := l.onWay == 0 && len(l.waiting) == 0
	l.push(&m, done)
	switch {
	case l.stream == nil:
		parallel.Wake(c.demand)
	case l.sending:
	case direct:
		l.sending = true
		c.mu.Unlock()
		var g storagewire.Appends
		if c.pump(&g) {
			parallel.Wake(c.work)
		}
		return nil
	default:
		l.sending = true
		parallel.Wake(c.work)
	}
	c.mu.Unlock()
	return nil
}

// send is the sender goroutine.
func (c *Client) send() {
	var g storagewire.Appends
	for {
		select {
		case <-c.ctx.Done():
			return
		case <-c.work:
		}
		runtime.Gosched() // let other partitions add what they have
		for c.pump(&g) {
			runtime.Gosched()
		}
	}
}

// pump sends one message of waiting appends. The caller has set link.sending. If pump
// returns true, there is more to send, and the caller must call it again. Otherwise
// link.sending is false.
func (c *Client) pump(g *storagewire.Appends) bool {
	c.mu.Lock()
	l := &c.link
	stream := l.stream
	if stream == nil || len(l.waiting) == 0 {
		l.sending = false
		c.mu.Unlock()
		return false
	}
	l.take(g)
	c.mu.Unlock()

	err := stream.SendMsg(g) // if it fails, the receiver learns why

	c.mu.Lock()
	defer c.mu.Unlock()
	l.giveBack(g)
	if err == nil && len(l.waiting) > 0 {
		return true
	}
	l.sending = false
	if l.stream != nil && l.stream != stream && len(l.waiting) > 0 {
		l.sending = true // a new stream has opened while the message failed
		return true
	}
	return false
}
