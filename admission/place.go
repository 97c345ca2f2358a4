package admission

import (
	"cmp"
	"container/list"
	"context"
	"errors"
	"time"
)

// Place belongs to an admitted request. Only one goroutine at a time may use it. All methods but Grow accept a nil Place.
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
	exempt  bool       // it is a probe or was overtaken, so its end says nothing about the lane
	verdict chan error // ends its wait; nil if it has not waited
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
	if err := p.ctx.Err(); err != nil {
		return err
	}
	if err := g.chargeLocked(l, p.request.Bytes); err != nil {
		return err
	}

	p.lane = l
	p.verdict = nil
	l.watch(now)
	p.exempt = !l.hasRoom() && l.needsProbe(now)
	if l.hasRoom() || p.exempt {
		l.start(p, now)
	} else {
		l.enqueue(p, now)
		g.queued = now
	}
	return nil
}

func (p *Place) wait() error {
	overdue := time.NewTicker(max(cmp.Or(p.request.HandBackAfter, p.gate.holdMax)-time.Since(p.arrived), time.Millisecond))
	defer overdue.Stop()

	for {
		select {
		case err := <-p.verdict:
			return cmp.Or(err, p.ctx.Err())
		case <-p.ctx.Done():
			return p.ctx.Err()
		case <-overdue.C:
			if p.request.HandBackAfter > 0 {
				return context.DeadlineExceeded
			}
			p.overrule()
			overdue.Reset(slack)
		}
	}
}

// overrule starts a request beyond the limit if its lane stands still. The running requests may be slow for
// reasons of their own, or may even wait for this one.
func (p *Place) overrule() {
	p.gate.mu.Lock()
	defer p.gate.mu.Unlock()

	now := time.Now()
	stuck := now.Sub(p.lane.lastAnswer) > min(time.Second, p.gate.holdMax)
	if stuck && len(p.verdict) == 0 && !p.lane.overloaded(now) {
		p.lane.release(p, now)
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
		running.Remove(running.Front()).(*Place).exempt = true
	}
}

// Grow adds to the memory of a running request, for example as its body arrives. Its only error is [ErrMemory].
// Like [Place.Leave], it does nothing once the request has ended.
func (p *Place) Grow(bytes int) error {
	if p == nil || p.lane == nil {
		return nil
	}

	p.gate.mu.Lock()
	defer p.gate.mu.Unlock()
	if err := p.gate.chargeLocked(p.lane, bytes); err != nil {
		return err
	}
	p.request.Bytes += bytes
	return nil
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
	if !handedBack && !p.exempt {
		p.lane.observe(p, err != nil, now)
	}
	p.removeLocked(now)
}

// removeLocked gives the request's memory and its room to others.
func (p *Place) removeLocked(now time.Time) {
	l := p.lane
	if l == nil {
		return
	}
	p.lane = nil
	p.gate.free += p.request.Bytes
	l.bytes -= p.request.Bytes
	if p.pioneer {
		p.pioneer = false
		l.samples++
	}

	// A list ignores an element that it does not have.
	l.running.Remove(p.element)
	l.waiting.Remove(p.element)
	l.advance(now)
}
