package service

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"runtime"
	"time"

	"github.com/waltz-log/waltz/admission"
	"github.com/waltz-log/waltz/applier/service/internal/running/vitals"
	"github.com/waltz-log/waltz/internal/inflight"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// visit is the way of one call through the gate. The zero value is a call that is exempt.
type visit struct {
	load  *vitals.Load
	place *admission.Place
	lane  string
	cause string // what the status names if the call is lost; it quotes no key
	began time.Time
}

// admittedKey marks the context of work that completes an admitted request.
type admittedKey struct{}

// patternKey finds the pattern of the route that reads.
type patternKey struct{}

// bodyCopies is how often the body of a request is in memory: as text, decoded, in its transaction, and in its rows.
// The other half of the memory limit has room for the garbage.
const bodyCopies = 4

// enter waits until a call may run, whose body may already have waited for memory. The caller must call leave, also after an error.
func (d *decider) enter(ctx context.Context, lane string, bodyBytes int, waited time.Duration) (v visit, err error) {
	outer, _ := ctx.Value(unlimitedKey{}).(unlimited)
	if outer.stream || isBackground(ctx) {
		return v, nil
	}

	v = visit{load: &d.counters.load, lane: lane, cause: lane, began: time.Now()}
	v.place, err = d.counters.gate.Enter(ctx, admission.Request{
		Lane: lane, Bytes: admission.RequestBytes + bodyCopies*min(bodyBytes, bodyMax), Waited: waited,
	})
	return v, err
}

// announcedBytes returns the size of a body that a handler of the program has read by itself. Only the request's
// first decision gets it, because an import may run many at once.
func announcedBytes(ctx context.Context) int {
	outer, _ := ctx.Value(unlimitedKey{}).(unlimited)
	if outer.bodyBytes <= 0 || outer.charged.Swap(true) {
		return 0
	}
	return outer.bodyBytes
}

// isBackground reports whether a call has no time limit, or is a part of work that has already begun.
func isBackground(ctx context.Context) bool {
	_, limited := ctx.Deadline()
	in, _ := decisionOf(ctx)
	return !limited || in != nil || AttemptOf(ctx).Number > 0 || ctx.Value(admittedKey{}) != nil
}

// leave must be deferred, with the context of enter and the error of the call.
func (v *visit) leave(ctx context.Context, err *error) {
	v.place.Leave()
	if v.load != nil {
		v.load.Note(ctx, v.cause, v.began, v.place.Lost(), *err)
	}
}

// overtake keeps a partition that does not answer from holding up the calls for the others. Only a call that has got
// the log's answer proves that there is no common backlog.
func (d *decider) overtake(v *visit, answered bool) {
	if answered && v != nil && d.partitioner.Count > 1 {
		v.place.Overtake()
	}
}

// notAdmitted returns the error of a decision that has ended at the gate.
func (d *decider) notAdmitted(p waltz.Partition, err error) error {
	if errors.Is(err, admission.ErrOverloaded) { // it must not say that nothing was committed
		return err
	}
	return d.explainWait(&txcontext.ExpiredError{Partition: p, Cause: err})
}

// runAdmitted runs the executions of a decision. At a busy row, the decision moves to a lane of that row.
// It waits outside of the runner, whose places are for everybody.
func (c *call) runAdmitted(ctx context.Context, work txcontext.Work[source]) (txcontext.Result, error) {
	runner := cmp.Or(c.reacting, c.by.runner)
	res, err := runner.Run(ctx, work)
	if !errors.Is(err, inflight.ErrBusy) {
		c.by.overtake(c.visit, err == nil && res.ID != waltz.None && !res.AlreadyDone)
		return res, err
	}

	row := c.ticket.BusyRow()
	c.visit.cause = "a busy row in " + c.visit.lane
	err = c.visit.place.Move(fmt.Sprint(c.visit.lane, c.partition, row))
	if err == nil {
		err = c.ticket.Wait(ctx)
	}
	if err != nil {
		return res, c.by.notAdmitted(c.partition, err)
	}
	return runner.Run(ctx, work)
}

// enterRead is like enter, for a read. A read that may be stale has promised not to wait.
func (d *decider) enterRead(ctx context.Context, lane string) (visit, error) {
	if in, foreign := d.running.Find(); in != nil || foreign || ctx.Value(staleKey{}) != nil {
		return visit{}, nil
	}
	if pattern, _ := ctx.Value(patternKey{}).(string); pattern != "" {
		lane = pattern + " (" + lane + ")"
	}
	return d.enter(ctx, lane, 0, 0)
}

// functionName gives each function of the program a lane of its own.
func functionName(f any) string { return runtime.FuncForPC(reflect.ValueOf(f).Pointer()).Name() }
