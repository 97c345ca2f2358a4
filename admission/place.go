package admission

import (
	"container/list"
	"context"
	"errors"
	"time"
)

// Place belongs to an admitted request. Only one goroutine at a time may use it. All methods accept a nil Place.
type Place struct {
	gate    *Gate
	ctx     context.Context
	request Request
	arrived time.Time

	lane    *lane         // nil once it has left
	element *list.Element // in the lane's running or waiting requests
	began   time.Time     // zero while it waits
	company int           // the requests that were running when it began
	pioneer bool
	exempt  bool       // it was overtaken, so it no longer counts in its lane
	verdict chan error // ends its wait; nil if it has not waited
	body    reservation
	lost    bool
}

// Move takes a request to another lane, and waits there as [Gate.Enter] does. Use it when a request turns
// out to need something scarce, so that it no longer holds up its first lane. After an error, the request has left.
func (p *Place) Move(lane string) error {
	if p == nil {
		return nil
	}
	if p.lane != nil && lane == p.request.Lane {
		return nil
	}

	p.request.Lane = lane
	if err := p.join(lane); err != nil || p.verdict == nil {
		return err
	}

	err := p.wait()
	if err != nil {
		p.Leave()
	}
	return err
}

// join starts the request in a lane, or puts it into the queue.
func (p *Place) join(name string) error {
	g := p.gate
	g.mu.Lock()
	defer g.mu.Unlock()
	now := time.Now()

	l := g.laneLocked(name, p.lane)
	p.removeLocked(now)

	err := p.ctx.Err()
	if err == nil {
		err = g.memory.charge(l, p.request.Bytes)
	}
	if err != nil {
		g.memory.release(p)
		g.memory.advance()
		return err
	}

	p.lane = l
	p.verdict = nil
	l.watch(now)
	p.exempt = false
	if l.hasRoom() {
		l.start(p, now)
	} else {
		l.enqueue(p, now)
		g.queued = now
	}
	return nil
}

func (p *Place) wait() error {
	var handBack <-chan time.Time
	if p.request.HandBackAfter > 0 {
		handBack = time.After(p.request.HandBackAfter - time.Since(p.arrived))
	}

	select {
	case err := <-p.verdict:
		if err != nil {
			return err
		}
		return p.ctx.Err()
	case <-p.ctx.Done():
		return p.ctx.Err()
	case <-handBack:
		return context.DeadlineExceeded
	}
}

// Overtake says that a running request has done all its work. Much older requests of its lane then wait for something
// else than a common backlog, such as the failover of their partition. So they no longer count against the limit.
func (p *Place) Overtake() {
	if p == nil || p.lane == nil {
		return
	}
	p.gate.mu.Lock()
	defer p.gate.mu.Unlock()

	overdue := max(4*time.Since(p.began), slack/2)
	for running := &p.lane.running; running.Len() > 0 && time.Since(placeOf(running.Front()).began) > overdue; {
		slow := placeOf(running.Front())
		slow.exempt = true
		p.lane.stop(slow)
		p.lane.overtaken = time.Now()
	}
}

// Leave ends a request. If its context has ended, it counts as a caller who gave up. Further calls do nothing.
func (p *Place) Leave() {
	if p == nil || p.lane == nil {
		return
	}

	p.gate.mu.Lock()
	defer p.gate.mu.Unlock()
	now := time.Now()

	err := context.Cause(p.ctx)
	handedBack := p.request.HandBackAfter > 0 && errors.Is(err, context.DeadlineExceeded)
	switch {
	case handedBack:
	case p.exempt:
		p.lost = err != nil && p.gate.timedOut(now.Sub(p.arrived))
	default:
		p.lane.observe(p, err != nil, now)
	}

	if p.lost {
		p.gate.memory.newestFirst = true
	}
	p.gate.memory.release(p)
	p.removeLocked(now)
}

// Lost reports whether a request that has left was lost to the load. That is so if it ran out of time, if it queued for half of that time, or if its caller left
// after more than 250 ms, while the lane had a long queue or answered hardly anybody. Other callers leave
// for reasons of their own.
func (p *Place) Lost() bool { return p != nil && p.lost }

// removeLocked gives the request's memory and its room to others.
func (p *Place) removeLocked(now time.Time) {
	l := p.lane
	if l == nil {
		return
	}
	p.lane = nil
	p.gate.memory.free += p.request.Bytes
	l.bytes -= p.request.Bytes

	switch {
	case p.began.IsZero():
		l.waiting.Remove(p.element)
	case !p.exempt:
		l.stop(p)
	}
	l.advance(now)
	p.gate.memory.advance()
}
