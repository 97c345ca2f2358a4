// Package vitals tells the heartbeat of an instance whether it can decide. The evidence is its readiness
// check, and the results of its decisions.
package vitals

import (
	"errors"
	"sync/atomic"
	"time"

	"github.com/waltz-log/waltz/internal/sql/heartbeat"
)

// ErrBehind means that the tables follow the log, but lack many transactions.
var ErrBehind = errors.New("behind the log")

// ErrOpening means that the log answers, but a partition's new owner has not opened it yet.
var ErrOpening = errors.New("is being opened")

// Readiness follows the readiness checks of an instance. The zero value is ready to use.
type Readiness struct {
	passed  atomic.Bool
	opening atomic.Pointer[time.Time] // when a probe first met ErrOpening after the last one that passed
	behind  period
	failing period
}

// Pass records a successful check, and reports whether it is the first. It may be called concurrently.
func (r *Readiness) Pass() (first bool) { return !r.passed.Swap(true) }

// Outlasts takes the result of a probe of all partitions, and reports whether it has failed only for a handover that
// has just begun. All instances meet a handover together, and their requests wait for its end, so they should stay
// ready. It may be called concurrently.
func (r *Readiness) Outlasts(err error) bool {
	if err == nil {
		r.opening.Store(nil)
	}
	if !errors.Is(err, ErrOpening) || !r.passed.Load() {
		return false
	}

	r.opening.CompareAndSwap(nil, new(time.Now()))
	since := r.opening.Load()
	return since == nil || time.Since(*since) < lastsMin
}

// Describe adds the result of a check to a heartbeat. An instance that has been ready still decides
// while its tables are behind, and its requests outlast a short failure, such as a change of the leader.
func (r *Readiness) Describe(state *heartbeat.State, err error) {
	state.Starting = !r.passed.Load()
	behind := errors.Is(err, ErrBehind) && !state.Starting
	state.BehindMS = r.behind.observe(behind).Milliseconds()
	failing := r.failing.observe(err != nil && !behind)
	state.Waiting = ""
	if err != nil && (state.Starting || failing >= lastsMin) {
		state.Waiting = err.Error()
	}
}

// period measures for how long a condition has held.
type period struct{ since time.Time }

func (p *period) observe(holds bool) time.Duration {
	if !holds {
		p.since = time.Time{}
		return 0
	}
	if p.since.IsZero() {
		p.since = time.Now()
	}
	return time.Since(p.since)
}
