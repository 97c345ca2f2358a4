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
	"github.com/waltz-log/waltz/internal/base/retry"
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
	answer    atomic.Int64 // when the last answer was, which may be a decline, in Unix nanoseconds

	mu      sync.Mutex
	share   share
	cause   string // of the last loss
	silence silence
}

// Note counts a request that has ended with err. cause names what the request has waited for, and lost is the
// verdict of [admission.Place.Lost].
func (l *Load) Note(ctx context.Context, cause string, began time.Time, lost bool, err error) {
	l.Requests.Add(1)
	refused := errors.Is(err, admission.ErrOverloaded)
	left := err != nil && !refused && ctx.Err() != nil
	abandoned := left && time.Since(began) >= abandonedAfter
	if abandoned {
		l.Abandoned.Add(1)
	}

	if errors.Is(err, admission.ErrMemory) {
		cause = "the memory for requests"
	}
	if abandoned || refused {
		l.mu.Lock()
		l.silence.add(cause, began, l.lastAnswer())
		l.mu.Unlock()
	} else if !left {
		l.answer.Store(time.Now().UnixNano())
	}

	switch {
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

func (l *Load) lastAnswer() time.Time { return time.Unix(0, l.answer.Load()) }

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
		l.answer.Store(time.Now().UnixNano()) // the outage explains the silence so far
	}

	lost, lasts := l.share.judge(&l.answered)
	switch {
	case lasts && lost.Attempts >= lostMin:
		lost.Error = fmt.Sprintf("%d requests refused and %d given up since its start; saturated: %s", l.Refused.Load(), l.Lost.Load(), l.cause)
	case l.silence.lasts(l.lastAnswer()):
		lost = retry.Failure{Attempts: l.silence.requests, Since: l.silence.since}
		lost.Error = fmt.Sprintf("no request has got an answer for %s; saturated: %s", time.Since(lost.Since).Round(time.Second), l.silence.cause)
	default:
		return
	}

	if parallel.LacksCPU() {
		lost.Error += ", and the CPU"
	}
	lost.Job = heartbeat.JobKeepUp
	state.Failures = append(state.Failures, lost)
}
