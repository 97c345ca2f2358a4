package waltztest

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/waltz-log/waltz/internal/rpc/wire"
	"github.com/waltz-log/waltz/waltz"
)

// Connection faults for [Log.FailNextAppend]. The client sends such an append again
// by itself. So the application only waits longer, unless its context ends first.
// Then Append returns a [*waltz.UnknownError].
var (
	// ErrRequestLost breaks the connection before the log has received the
	// transaction.
	ErrRequestLost = errors.New("waltztest: the request gets lost")
	// ErrAnswerLost breaks the connection after the log has committed or refused the
	// transaction, but before the client gets the answer.
	ErrAnswerLost = errors.New("waltztest: the answer gets lost")
)

type faultKind int

const (
	none faultKind = iota
	refused
	requestLost
	answerLost
	held
)

// fault is what happens to one append.
type fault struct {
	kind   faultKind
	reason wire.Reason // refused
	id     waltz.ID    // for refused: the transaction that the reason refers to, if named is true
	named  bool
	hold   *hold // held
}

// hold stops one append until it is released. The client's other appends go on.
type hold struct{ arrived, released chan struct{} }

// faultOf returns the fault that makes Append return err.
func faultOf(err error) (fault, error) {
	var conflict *waltz.LockConflictError
	var stale *waltz.StaleError
	switch {
	case errors.Is(err, ErrRequestLost):
		return fault{kind: requestLost}, nil
	case errors.Is(err, ErrAnswerLost):
		return fault{kind: answerLost}, nil
	case errors.As(err, &conflict):
		return refuse(wire.LockConflict, conflict.TransactionID, true), nil
	case errors.As(err, &stale):
		return refuse(wire.Stale, stale.Floor, true), nil
	}
	for sentinel, reason := range map[error]wire.Reason{
		waltz.ErrTooLarge: wire.TooLarge, waltz.ErrTooManyLocks: wire.TooManyLocks,
		waltz.ErrInvalid: wire.Invalid, waltz.ErrUnavailable: wire.Unavailable,
		waltz.ErrStorageFull: wire.StorageFull,
	} {
		if errors.Is(err, sentinel) {
			return refuse(reason, waltz.None, true), nil
		}
	}
	return fault{}, fmt.Errorf("waltztest: no append fails with %w", err)
}

func refuse(reason wire.Reason, id waltz.ID, named bool) fault {
	return fault{kind: refused, reason: reason, id: id, named: named}
}

// faults holds what the test has asked for.
type faults struct {
	tasks sync.WaitGroup // of the proxy's streams

	mu      sync.Mutex
	coming  []fault // faults of the next appends, one for each
	rate    float64
	rng     *rand.Rand
	delay   time.Duration
	resumed chan struct{} // closed unless the feed is suspended
}

func newFaults() *faults {
	f := &faults{resumed: make(chan struct{})}
	close(f.resumed)
	return f
}

// next returns the fault of an append. An append that is sent again may have been
// committed. No server refuses such an append with a lock conflict (I8), so here it
// only meets faults that it could meet in production.
func (f *faults) next(resend bool) fault {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.coming) > 0 && !resend {
		first := f.coming[0]
		f.coming = f.coming[1:]
		return first
	}
	if f.rate == 0 || f.rng.Float64() >= f.rate {
		return fault{}
	}
	switch f.rng.IntN(4) {
	case 0:
		return fault{kind: requestLost}
	case 1:
		return fault{kind: answerLost}
	case 2:
		return refuse(wire.Unavailable, waltz.None, true)
	}
	if resend {
		return fault{}
	}
	return refuse(wire.LockConflict, waltz.None, false)
}

// hold stops the next append. arrived is closed when it has come.
func (f *faults) hold() (arrived <-chan struct{}, release func()) {
	h := &hold{make(chan struct{}), make(chan struct{})}
	f.expect(fault{kind: held, hold: h}, 1)
	return h.arrived, func() { close(h.released) }
}

// expect adds a fault for each of n coming appends.
func (f *faults) expect(x fault, n int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for range n {
		f.coming = append(f.coming, x)
	}
}

// runs reports whether the feed is running.
func (f *faults) runs() bool {
	select {
	case <-f.resumed:
		return true
	default:
		return false
	}
}

// wait delays an append that arrived at the given time.
func (f *faults) wait(ctx context.Context, came time.Time) error {
	f.mu.Lock()
	rest := f.delay - time.Since(came)
	f.mu.Unlock()
	if rest <= 0 {
		return nil
	}
	t := time.NewTimer(rest)
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// waitForFeed waits while the feed is suspended.
func (f *faults) waitForFeed(ctx context.Context) error {
	f.mu.Lock()
	resumed := f.resumed
	f.mu.Unlock()
	select {
	case <-resumed:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
