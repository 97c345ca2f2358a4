// Package timely has a semaphore that keeps its throughput under overload.
//
// In a long queue that is served in order, each caller gets its permit just before its deadline, and none finishes. So
// this queue passes over the callers that have too little time left. Those get a permit only if nobody else waits, the
// newest one first.
package timely

import (
	"container/list"
	"context"
	"sync"
	"time"
)

// Semaphore limits how many callers do something at once. Its methods may be called concurrently.
type Semaphore struct {
	mu      sync.Mutex
	free    int
	waiting list.List     // of *waiter, the oldest one first
	late    list.List     // those that were passed over
	usual   time.Duration // for which a permit is held

	closed  chan struct{}
	refusal error
}

type waiter struct {
	arrived, deadline time.Time
	granted           chan struct{}
	queue             *list.List // nil once it has its permit
	place             *list.Element
}

// New returns a semaphore with some permits.
func New(permits int) *Semaphore { return &Semaphore{free: permits, closed: make(chan struct{})} }

// Permit is the result of [Semaphore.Acquire]. The zero value is released already.
type Permit struct {
	of    *Semaphore
	since time.Time
}

// Acquire waits for a permit. An urgent caller goes before all others, because they may be waiting for it.
func (s *Semaphore) Acquire(ctx context.Context, urgent bool) (Permit, error) {
	w := s.join(ctx, urgent)
	if w == nil {
		return Permit{s, time.Now()}, nil
	}

	select {
	case <-w.granted:
		return Permit{s, time.Now()}, nil
	case <-s.closed:
		s.leave(w)
		return Permit{}, s.refusal
	case <-ctx.Done():
		s.leave(w)
		return Permit{}, context.Cause(ctx)
	}
}

// join takes a free permit, and returns nil. Otherwise it returns the caller's place in the queue.
func (s *Semaphore) join(ctx context.Context, urgent bool) *waiter {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.free > 0 {
		s.free--
		return nil
	}

	w := &waiter{arrived: Arrival(ctx), granted: make(chan struct{}), queue: &s.waiting}
	if urgent {
		w.place = s.waiting.PushFront(w)
		return w
	}
	w.deadline, _ = ctx.Deadline()
	w.place = s.waiting.PushBack(w)
	return w
}

func (s *Semaphore) leave(w *waiter) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if w.queue == nil {
		s.passLocked()
		return
	}
	w.queue.Remove(w.place)
}

// Close makes all callers that have to wait fail with an error. Call it at most once.
func (s *Semaphore) Close(refusal error) {
	s.refusal = refusal
	close(s.closed)
}

// Release returns the permit. Further calls do nothing.
func (p *Permit) Release() {
	s := p.of
	if s == nil {
		return
	}
	p.of = nil
	held := time.Since(p.since)

	s.mu.Lock()
	defer s.mu.Unlock()
	s.usual += (held - s.usual) / 8
	s.passLocked()
}

// passLocked gives a permit to the oldest caller that has enough time left, or else to the newest one.
func (s *Semaphore) passLocked() {
	for s.waiting.Len() > 0 {
		w := s.waiting.Remove(s.waiting.Front()).(*waiter)
		if !IsLate(w.arrived, w.deadline, s.usual) {
			w.grant()
			return
		}
		w.queue, w.place = &s.late, s.late.PushBack(w)
	}

	if s.late.Len() == 0 {
		s.free++
		return
	}
	s.late.Remove(s.late.Back()).(*waiter).grant()
}

func (w *waiter) grant() {
	w.queue = nil
	close(w.granted)
}

// IsLate reports whether a caller has too little time left for some work. It also keeps half of its time for what
// follows that work. A zero deadline is none.
func IsLate(arrived, deadline time.Time, work time.Duration) bool {
	return !deadline.IsZero() && time.Until(deadline) < max(deadline.Sub(arrived)/2, work+work/4)
}

type arrivalKey struct{}

// Arrive returns the context of a caller that may pass several queues. Otherwise each would take half of what is left.
func Arrive(ctx context.Context) context.Context {
	if _, has := ctx.Deadline(); !has {
		return ctx
	}
	return context.WithValue(ctx, arrivalKey{}, time.Now())
}

// Arrival returns the time of [Arrive], or else the present.
func Arrival(ctx context.Context) time.Time {
	if arrived, has := ctx.Value(arrivalKey{}).(time.Time); has {
		return arrived
	}
	return time.Now()
}
