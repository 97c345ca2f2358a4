package vitals

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/waltz-log/waltz/admission"
	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/sql/heartbeat"
)

// abandonedAfter is the wait from which a request without an answer counts as abandoned, whatever the reason.
const abandonedAfter = 100 * time.Millisecond

// lostMin keeps a few impatient callers of a quiet service out of the status.
const lostMin = 10

// Load counts the requests that were refused, or whose callers were lost to the load. The zero value is ready to use,
// and its methods may be called concurrently.
type Load struct {
	Requests  atomic.Uint64
	Refused   atomic.Uint64
	Lost      atomic.Uint64
	Abandoned atomic.Uint64
	answered  atomic.Int64
	served    atomic.Int64 // when the last success was, in Unix milliseconds

	mu    sync.Mutex
	share share
	cause string // of the last loss
}

// Note counts a request that has ended with err. cause names what the request has waited for, and lost is the
// verdict of [admission.Place.Lost].
func (l *Load) Note(ctx context.Context, cause string, began time.Time, lost bool, err error) {
	l.Requests.Add(1)
	refused := errors.Is(err, admission.ErrOverloaded)
	if err != nil && !refused && ctx.Err() != nil && time.Since(began) >= abandonedAfter {
		l.Abandoned.Add(1)
	}

	switch {
	case errors.Is(err, admission.ErrMemory):
		l.Refused.Add(1)
		cause = "the memory for requests"
	case refused:
		l.Refused.Add(1)
	case lost:
		l.Lost.Add(1)
	default:
		if err == nil {
			l.served.Store(time.Now().UnixMilli())
		}
		l.answered.Add(1)
		return
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	l.share.failures++
	l.share.partial = true
	l.cause = cause
}

// ServedLately reports whether a request has succeeded in the last seconds.
func (l *Load) ServedLately() bool {
	return time.Since(time.UnixMilli(l.served.Load())).Abs() < lastsMin
}

// Describe adds losses that last to a heartbeat, unless that already explains them with an outage.
func (l *Load) Describe(state *heartbeat.State) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if state.Waiting != "" {
		l.share = share{}
	}
	lost, lasts := l.share.judge(&l.answered)
	if !lasts || lost.Attempts < lostMin {
		return
	}

	saturated := l.cause
	if parallel.LacksCPU() {
		saturated += ", and the CPU"
	}
	lost.Job = heartbeat.JobKeepUp
	lost.Error = fmt.Sprintf("%d requests refused and %d given up since its start; saturated: %s", l.Refused.Load(), l.Lost.Load(), saturated)
	state.Failures = append(state.Failures, lost)
}
