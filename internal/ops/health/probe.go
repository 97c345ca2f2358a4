package health

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"
)

// ErrPending means that a check is under way, and has no recent result.
var ErrPending = errors.New("there is no answer yet")

const (
	// After a check, a probe rests for four times as long as that took, within these limits.
	restMin, restMax = time.Second, 10 * time.Second
	// staleAfter is how long after its rest a result still stands in for a check that is under way.
	staleAfter = 15 * time.Second
)

// runner owns the goroutines of probes.
type runner struct {
	ctx     context.Context
	cancel  context.CancelFunc
	timeout time.Duration // of one check

	mu      sync.Mutex // so that no goroutine starts while close waits
	running sync.WaitGroup
}

func newRunner(timeout time.Duration) *runner {
	ctx, cancel := context.WithCancel(context.Background())
	return &runner{ctx: ctx, cancel: cancel, timeout: timeout}
}

// start runs a check in a goroutine. It returns false after close.
func (r *runner) start(check func(context.Context)) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.ctx.Err() != nil {
		return false
	}
	r.running.Go(func() {
		ctx, cancel := context.WithTimeoutCause(r.ctx, r.timeout, fmt.Errorf("no answer within %v", r.timeout))
		defer cancel()
		check(ctx)
	})
	return true
}

func (r *runner) close() {
	r.mu.Lock()
	r.cancel()
	r.mu.Unlock()
	r.running.Wait()
}

// probe shares the result of a check between its callers. It checks only when it is asked, one check
// at a time, and rests in between. So the load does not depend on the number of callers.
type probe[T any] struct {
	rest  time.Duration // the least rest after a success, if that is more than restMin
	lasts time.Duration // replaces staleAfter, if it is more

	mu     sync.Mutex
	value  T
	err    error
	expiry time.Time     // of value and err
	began  time.Time     // of the check that is under way
	done   chan struct{} // closed at its end; nil if there is none
}

// get returns a recent result. It waits for a check until that has run for patience, or until ctx ends.
// Then it returns the result before, or [ErrPending]. Callers must not change the value.
func (p *probe[T]) get(ctx context.Context, r *runner, patience time.Duration, check func(context.Context) (T, error)) (T, error) {
	if done, began := p.refresh(r, check); done != nil {
		select {
		case <-done:
		case <-time.After(patience - time.Since(began)):
		case <-ctx.Done():
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if time.Since(p.expiry) > max(staleAfter, p.lasts) {
		var none T
		return none, ErrPending
	}
	return p.value, p.err
}

// checksFor returns the age of the check that is under way, or 0.
func (p *probe[T]) checksFor() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.done == nil {
		return 0
	}
	return time.Since(p.began)
}

// refresh starts a check if one is due, and returns the one that is under way.
func (p *probe[T]) refresh(r *runner, check func(context.Context) (T, error)) (done <-chan struct{}, began time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.done == nil && !time.Now().Before(p.expiry) && r.start(func(ctx context.Context) { p.run(ctx, check) }) {
		p.began = time.Now()
		p.done = make(chan struct{})
	}
	return p.done, p.began
}

func (p *probe[T]) run(ctx context.Context, check func(context.Context) (T, error)) {
	value, err := check(ctx)
	if err != nil && ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.value = value
	p.err = err
	rest := min(max(4*time.Since(p.began), restMin), restMax)
	if ctx.Err() != nil { // the check has waited, and not worked
		rest = restMin
	}
	if err == nil {
		rest = max(rest, p.rest)
	}
	p.expiry = time.Now().Add(rest)
	close(p.done)
	p.done = nil
}
