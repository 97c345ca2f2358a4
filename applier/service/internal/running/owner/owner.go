// Package owner has the one goroutine that advances the state machine of an instance. It runs the machine's steps,
// starts and stops the background jobs by state, and publishes the status. Other goroutines only read that status,
// or wake the owner.
package owner

import (
	"context"
	"fmt"
	"sync/atomic"

	"github.com/waltz-log/waltz/applier/service/internal/running/lifecycle"
	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/txcontext"
)

// Owner owns the life of one instance. All methods may be called concurrently.
type Owner struct {
	life    context.Context
	end     context.CancelFunc
	staying context.Context // ends with life, or at draining
	leave   context.CancelFunc
	status  atomic.Pointer[published]

	asked    atomic.Uint64 // the number of the last question
	stopping atomic.Bool
	wake     chan struct{}
}

type published struct {
	lifecycle.Status
	replaced chan struct{} // is closed when there is a newer status
}

// New returns the owner of an instance that is being opened. [Owner.Life] gets the values of ctx.
func New(ctx context.Context) *Owner {
	o := &Owner{wake: make(chan struct{}, 1)}
	o.life, o.end = context.WithCancel(ctx)
	o.staying, o.leave = context.WithCancel(o.life)
	o.publish(lifecycle.Status{State: lifecycle.Opening, Reason: lifecycle.Opening.Err()})
	return o
}

func (o *Owner) publish(s lifecycle.Status) {
	if old := o.status.Swap(&published{s, make(chan struct{})}); old != nil {
		close(old.replaced)
	}
}

// Life returns a context that ends with the instance.
func (o *Owner) Life() context.Context { return o.life }

// Leaving is closed when the instance drains or has ended.
func (o *Owner) Leaving() <-chan struct{} { return o.staying.Done() }

// End ends the instance at once.
func (o *Owner) End() { o.end() }

// Stop ends the instance when the jobs that its state has canceled have returned.
func (o *Owner) Stop() {
	o.stopping.Store(true)
	parallel.Wake(o.wake)
}

// Status returns the last published status.
func (o *Owner) Status() lifecycle.Status { return o.status.Load().Status }

// Current returns a status that reflects everything before the call. If ctx or the instance ends first, it returns
// the last status with an error.
func (o *Owner) Current(ctx context.Context) (lifecycle.Status, error) {
	question := o.ask()
	return o.until(ctx, func(s lifecycle.Status) bool { return s.Answered >= question })
}

// Decides reports whether the start is complete.
func (o *Owner) Decides() bool { return o.status.Load().Decides }

// Await waits until the start is complete, or the instance is known to be fenced. It returns an error if waiting
// would not help. After the start, it costs one atomic load.
func (o *Owner) Await(ctx context.Context) error {
	if o.Decides() {
		return nil
	}

	question := o.ask()
	s, err := o.until(ctx, func(s lifecycle.Status) bool {
		return s.Decides || s.Answered >= question && (s.Fenced || s.Refusal != nil)
	})

	switch {
	case err != nil:
		return fmt.Errorf("%w: %w", err, s.Reason)
	case s.Decides || s.Fenced:
		return nil
	}
	return s.Refusal
}

func (o *Owner) ask() (question uint64) {
	question = o.asked.Add(1)
	parallel.Wake(o.wake)
	return question
}

func (o *Owner) until(ctx context.Context, enough func(lifecycle.Status) bool) (lifecycle.Status, error) {
	for {
		p := o.status.Load()
		if enough(p.Status) {
			return p.Status, nil
		}

		select {
		case <-p.replaced:
		case <-ctx.Done():
			return p.Status, context.Cause(ctx)
		case <-o.life.Done():
			return p.Status, txcontext.ErrClosed
		}
	}
}
