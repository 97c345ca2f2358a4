package admission

import (
	"container/list"
	"context"
	"errors"
	"time"
)

// A lane may hold up to shareMax times the free memory, and so may all bodies. So a flood always leaves room for others.
const shareMax = 15

// budget is the memory of a gate's requests.
type budget struct {
	unlimited bool
	size      int // bytes
	free      int

	holders     list.List // of *Place: those that hold a reservation, the oldest first
	waiting     list.List // those that wait for one, the next first
	newestFirst bool      // callers were lost since the queue began, so its oldest ones have probably left

	short    time.Time // when memory was last lacking
	timedOut time.Time // when a request last ran out of time while it waited
}

// reservation is the memory that a request has got from [Place.Reserve].
type reservation struct {
	bytes  int
	wanted int           // more bytes, while it waits
	holder *list.Element // in the budget's holders
	waiter *list.Element // in its waiting requests
}

// charge takes memory for a request of a lane, without waiting.
func (b *budget) charge(l *lane, bytes int) error {
	if !b.unlimited && bytes > 0 && (l.bytes+bytes)/shareMax >= b.free-bytes {
		b.short = time.Now()
		return ErrMemory
	}
	l.bytes += bytes
	b.free -= bytes
	return nil
}

// Grow adds to the memory of a running request, without waiting. Its only error is [ErrMemory].
// Like [Place.Leave], it does nothing once the request has ended.
func (p *Place) Grow(bytes int) error {
	if p == nil || p.lane == nil {
		return nil
	}

	p.gate.mu.Lock()
	defer p.gate.mu.Unlock()
	if err := p.gate.memory.charge(p.lane, bytes); err != nil {
		return err
	}
	p.request.Bytes += bytes
	return nil
}

// Reserve sets the memory that a request holds for its body, beside [Request.Bytes]. It waits if that is more than
// before and does not fit, so call it before you read the body. If the request's time runs out, the error is [ErrMemory].
// If the caller leaves, it is that of the context.
func (p *Place) Reserve(bytes int) error {
	if p == nil || p.lane == nil {
		return nil
	}

	verdict := p.askForMemory(bytes)
	select {
	case <-verdict: //nolint:errcheck // memory is only ever granted
		return nil
	case <-p.ctx.Done():
	}

	if !p.stopWaitingForMemory() {
		return nil
	}
	if errors.Is(context.Cause(p.ctx), context.DeadlineExceeded) {
		return ErrMemory
	}
	return p.ctx.Err()
}

func (p *Place) askForMemory(bytes int) chan error {
	p.gate.mu.Lock()
	defer p.gate.mu.Unlock()

	b := &p.gate.memory
	p.verdict = make(chan error, 1)
	p.body.wanted = bytes - p.body.bytes
	switch {
	case p.body.wanted <= 0:
		b.grant(p)
	case p.body.holder != nil, b.newestFirst:
		p.body.waiter = b.waiting.PushFront(p)
	default:
		p.body.waiter = b.waiting.PushBack(p)
	}

	b.advance()
	return p.verdict
}

// stopWaitingForMemory reports whether the request was still waiting.
func (p *Place) stopWaitingForMemory() bool {
	p.gate.mu.Lock()
	defer p.gate.mu.Unlock()
	if p.body.waiter == nil {
		return false
	}

	b := &p.gate.memory
	if p.gate.timedOut(time.Since(p.arrived)) {
		b.timedOut = time.Now()
	}
	b.waiting.Remove(p.body.waiter)
	p.body.waiter = nil
	b.advance()
	return true
}

// advance ends the waits that can end.
func (b *budget) advance() {
	for b.waiting.Len() > 0 {
		next := placeOf(b.waiting.Front())
		oldest := next
		if b.holders.Len() > 0 {
			oldest = placeOf(b.holders.Front())
		}

		switch {
		case oldest.body.waiter != nil: // it may exceed the budget, so bodies that have half arrived can't block each other
			b.grant(oldest)
		case b.unlimited, next.body.wanted <= b.free-b.size/(shareMax+1):
			b.grant(next)
		default:
			b.short = time.Now()
			return
		}
	}
	b.newestFirst = false
}

func (b *budget) grant(p *Place) {
	if p.body.holder == nil {
		p.body.holder = b.holders.PushBack(p)
	}
	if p.body.waiter != nil {
		b.waiting.Remove(p.body.waiter)
		p.body.waiter = nil
	}

	b.free -= p.body.wanted
	p.body.bytes += p.body.wanted
	p.verdict <- nil
}

// release takes back a request's reservation.
func (b *budget) release(p *Place) {
	if p.body.holder != nil {
		b.holders.Remove(p.body.holder)
	}
	b.free += p.body.bytes
	p.body = reservation{}
}

// LacksMemory reports whether a request is waiting in [Place.Reserve]. A body whose sender has stalled should then give up.
func (g *Gate) LacksMemory() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.memory.waiting.Len() > 0
}
