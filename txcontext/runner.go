package txcontext

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/waltz-log/waltz/internal/base/timely"
	"github.com/waltz-log/waltz/internal/decision"
	"github.com/waltz-log/waltz/internal/fingerprint"
	"github.com/waltz-log/waltz/waltz"
)

// Runner runs transaction contexts on one log and one view. All methods may be called
// concurrently. Call [Runner.Shutdown] or [Runner.Close] at the end.
type Runner[S any] struct {
	log  Log
	view View[S]
	o    Options

	guard  decision.Guard
	hosted bool // a service runs it, which compares repeated requests itself

	flights sync.Map // an *inflight.Partition for each waltz.Partition
	places  *timely.Semaphore

	mu struct {
		sync.Mutex
		closed   bool
		inFlight []*run[S]     // in no order
		idle     chan struct{} // closed when closed is set and nothing is in flight
	}
}

// NewRunner returns a runner for contexts that read view and append to log. Its error
// lists all mistakes in o.
func NewRunner[S any](log Log, view View[S], o Options) (*Runner[S], error) {
	o, err := o.filled()
	if err != nil {
		return nil, err
	}
	r := &Runner[S]{log: log, view: view, o: o, places: timely.New(o.InFlightMax), guard: decision.GuardOf(view)}
	_, r.hosted = log.(serviceLog)
	r.mu.idle = make(chan struct{})
	return r, nil
}

// Run runs w until it is committed, declined, expired or failed. If InFlightMax
// contexts are in flight, it waits first.
//
// If the error is nil, the transaction Result.ID is committed. With
// Result.AlreadyDone, an earlier run with the same key has committed it. An
// application should know these errors:
//
//   - [*DeclinedError]: Execute declined.
//   - [*ExpiredError]: time or attempts were used up. Nothing was committed.
//   - [ErrKeyReused], [ErrVoid]: the key can't commit this request.
//   - [ErrUnfit]: a column refuses a value. Nothing was committed.
//   - [*IncompleteError]: the view lacks transactions. Nothing was committed.
//   - [*NotAppliedError]: the transaction is committed, but the view does not show it
//     yet.
//   - [*waltz.UnknownError]: ctx ended during an append, so the transaction may be
//     committed. If w has a Key, run it again to find out.
//   - [ErrClosed]: the runner was shut down.
func (r *Runner[S]) Run(ctx context.Context, w Work[S], opts ...Option) (Result, error) {
	ctx, cancel := context.WithCancelCause(timely.Arrive(ctx))
	defer cancel(nil)
	one := r.newRun(w, opts)
	one.cancel = cancel
	if err := r.enter(ctx, one); err != nil {
		return Result{Partition: w.Partition, ID: waltz.None, Mark: waltz.None}, refused(w.Partition, err)
	}
	defer r.leave(one) // also if Execute panics and the caller recovers, as net/http does
	if err := one.identify(); err != nil {
		return one.res, err
	}
	res, err := one.do(ctx)
	return res, fingerprint.NoteKey(err, w.Key)
}

// Shutdown stops the runner. New contexts get [ErrClosed]. Shutdown returns nil when
// all contexts in flight have ended, also those that wait for their turn at a lock. If ctx ends first, they are stopped: they end
// with [ErrClosed], or with a *waltz.UnknownError if an append was under way.
// Shutdown then waits for them and returns ctx's error. It may be called again. It
// does not close the log and the view.
func (r *Runner[S]) Shutdown(ctx context.Context) error {
	left := r.stopTaking()
	if left == 0 {
		return nil
	}
	select {
	case <-r.mu.idle:
		return nil
	case <-ctx.Done():
	}
	r.cancelAll()
	<-r.mu.idle
	return fmt.Errorf("shut down with %d transaction contexts in flight: %w", left, context.Cause(ctx))
}

// Close shuts the runner down at once, without waiting for contexts to finish their
// work.
func (r *Runner[S]) Close() error {
	now, cancel := context.WithDeadlineCause(context.Background(), time.Time{}, ErrClosed)
	defer cancel()
	if err := r.Shutdown(now); err != nil && !errors.Is(err, ErrClosed) {
		return err
	}
	return nil
}

func (r *Runner[S]) stopTaking() (inFlight int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.mu.closed {
		r.mu.closed = true
		r.places.Close(ErrClosed)
		r.o.Logger.Debug("transaction context runner stops", "in_flight", len(r.mu.inFlight))
		if len(r.mu.inFlight) == 0 {
			r.retireLocked()
		}
	}
	return len(r.mu.inFlight)
}

// cancelAll ends the contexts of all runs.
func (r *Runner[S]) cancelAll() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, w := range r.mu.inFlight {
		w.cancel(ErrClosed)
	}
}

// enter counts a context as in flight. It waits if there are too many.
func (r *Runner[S]) enter(ctx context.Context, w *run[S]) (err error) {
	if w.place, err = r.places.Acquire(ctx, false); err != nil {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.mu.closed {
		w.place.Release()
		return ErrClosed
	}
	w.index = len(r.mu.inFlight)
	r.mu.inFlight = append(r.mu.inFlight, w)
	return nil
}

func (r *Runner[S]) leave(w *run[S]) {
	w.place.Release()
	r.mu.Lock()
	defer r.mu.Unlock()
	last := len(r.mu.inFlight) - 1
	r.mu.inFlight[w.index] = r.mu.inFlight[last]
	r.mu.inFlight[w.index].index = w.index
	r.mu.inFlight[last] = nil
	r.mu.inFlight = r.mu.inFlight[:last]
	if r.mu.closed && len(r.mu.inFlight) == 0 {
		r.retireLocked()
	}
}

func (r *Runner[S]) retireLocked() {
	close(r.mu.idle)
}

func refused(p waltz.Partition, err error) error {
	if errors.Is(err, ErrClosed) {
		return err
	}
	return &ExpiredError{Partition: p, Cause: err}
}
