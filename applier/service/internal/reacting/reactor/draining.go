package reactor

import (
	"context"
	"iter"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/waltz"
)

// draining has the tasks that earlier owners may still run.
type draining map[waltz.ID]reservation

// reservation keeps a task from starting while an earlier owner runs it.
type reservation struct {
	limit      time.Time     // when the call must have ended
	renewEvery time.Duration // 0 if its instance does not renew it
	renewed    time.Time
}

// A reservation is renewed twice in a lease, but at most every renewMin. It ends after renewalsMissed times that.
const renewMin, renewalsMissed = 2500 * time.Millisecond, 4

func (r reservation) end() time.Time {
	if silent := r.renewed.Add(renewalsMissed * r.renewEvery); r.renewEvery > 0 && silent.Before(r.limit) {
		return silent
	}
	return r.limit
}

// reserved has the calls that this instance still runs after it has given up the lane.
type reserved struct {
	tasks sync.Map // by their causes
	wake  chan struct{}
}

func (l *lane) renewEvery() time.Duration { return max(l.r.Lease/2, renewMin) }

// renewCalls shows later owners that this instance still runs its reserved calls, until ctx ends.
func (l *lane) renewCalls(ctx context.Context) {
	for {
		select {
		case <-l.reserved.wake:
		case <-ctx.Done():
		}
		if retry.Sleep(ctx, l.renewEvery()) != nil {
			return
		}

		var calls []waltz.ID
		for id := range l.reserved.tasks.Range {
			calls = append(calls, id.(waltz.ID))
		}
		if calls != nil {
			l.signal(ctx, reaction.Draining, calls)
			parallel.Wake(l.reserved.wake)
		}
	}
}

// signal appends a record that the caller repeats, so it ignores errors. The record needs neither the tables nor the
// fence, which may both have left this instance behind.
func (l *lane) signal(ctx context.Context, step reaction.Step, tasks []waltz.ID) {
	ctx, cancel := context.WithTimeout(ctx, l.renewEvery())
	defer cancel()
	record := reaction.Record{Step: step, Service: l.Service, Reaction: l.Name, Only: tasks}
	_, _ = l.r.Log.Append(ctx, l.Partition, waltz.Transaction{Header: reaction.Header, Data: record.Data()})
}

// excuseSilence prolongs all reservations after a step that has failed or was slow, because nobody can renew
// while the log is away.
func (l *lane) excuseSilence(began time.Time, err error) {
	if err != nil || time.Since(began) > l.renewEvery() {
		l.noteRenewals(maps.Keys(l.draining))
	}
}

// noteRenewals prolongs some reservations.
func (l *lane) noteRenewals(calls iter.Seq[waltz.ID]) {
	for id := range calls {
		if r, is := l.draining[id]; is {
			r.renewed = l.r.backoffTime()
			l.draining[id] = r
		}
	}
}

// drainingCalls returns what the next claim must say. An owner that leaves adds its own calls.
func (l *lane) drainingCalls(leaves bool) (all []reaction.Call) {
	now := l.r.backoffTime()
	ends := maps.Clone(l.draining)
	if leaves && l.running > 0 {
		callMax := l.Timeout
		if l.stopping && l.r.StopMax > 0 {
			callMax = min(callMax, l.r.StopMax)
		}

		for _, t := range l.since(0) {
			if t.running {
				limit := now.Add(callMax + l.r.Lease) // the call may begin only now, and its outcome must commit
				ends[t.cause.ID] = reservation{limit: limit, renewEvery: l.renewEvery(), renewed: now}
				l.reserved.tasks.Store(t.cause.ID, true)
				parallel.Wake(l.reserved.wake)
			}
		}
	}
	for _, id := range slices.Sorted(maps.Keys(ends)) {
		if r := ends[id]; r.limit.After(now) {
			all = append(all, reaction.Call{Task: id, RestMS: r.limit.Sub(now).Milliseconds(), RenewMS: r.renewEvery.Milliseconds()})
		}
	}
	return all
}

// noteDraining learns the calls of a claim.
func (l *lane) noteDraining(c *reaction.Claim) {
	if l.owned() { // the claim only repeats what the lane knows
		return
	}
	now := l.r.backoffTime()
	clear(l.draining) // a takeover looks for outcomes anyway
	for _, call := range c.Draining {
		limit := now.Add(time.Duration(call.RestMS) * time.Millisecond)
		l.draining[call.Task] = reservation{limit: limit, renewEvery: time.Duration(call.RenewMS) * time.Millisecond, renewed: now}
	}
}

// deferDraining lets the window's next task wait, if an earlier owner may still run that task.
func (l *lane) deferDraining(t *task) bool {
	r, is := l.draining[t.cause.ID]
	if !is {
		return false
	}
	if q := l.queues[t.subject]; q != nil && q.head == t {
		q.head = nil
	}
	l.started(t)
	l.backOff(t, r.end())
	return true
}

// drained reports whether a call of an earlier owner must have ended, or may have ended since the last sweep.
func (l *lane) drained() bool {
	for _, r := range l.draining {
		if !r.end().After(l.r.backoffTime()) || time.Since(l.swept) >= l.r.Lease {
			return true
		}
	}
	return false
}

// sweepDrained settles the tasks that earlier owners have finished, and lets the others run.
func (l *lane) sweepDrained(ctx context.Context) error {
	now, began := l.r.backoffTime(), time.Now()
	if err := l.catchUp(ctx); err != nil {
		return err
	}
	if err := l.sweep(ctx, 0); err != nil {
		return err
	}
	l.swept = time.Now()
	l.excuseSilence(began, nil)
	maps.DeleteFunc(l.draining, func(_ waltz.ID, r reservation) bool { return !r.end().After(now) })
	return nil
}
