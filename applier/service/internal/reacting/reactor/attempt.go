package reactor

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"runtime/debug"
	"sync"
	"time"

	"github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/waltz"
)

// Attempt is one attempt at a task.
type Attempt struct {
	reaction.Task
	Cause   waltz.Committed
	Number  int  // from 1; it begins again with each owner and each round
	Discard bool // an operator has given up: only record that
	// MayHaveRun is false if no instance has started the task before.
	MayHaveRun bool
	// Found is what the cause says if it is a record, and otherwise nil.
	Found *reaction.Due
	// Origin is the transaction that has caused the fan-out of Found. It is nil if a restore has lost
	// that. For all other tasks, it is Cause.
	Origin *waltz.Committed
	// Following are the further events of a subscription's batch. Run may leave out the last ones.
	Following []waltz.Committed

	l      *lane
	task   *task // belongs to the lane, but its subject never changes
	round  int
	claim  int64 // number of the lane's claim at the start
	stable *reaction.Stable
	ctx    context.Context
	cancel context.CancelFunc // of a batch
	once   sync.Once
	freed  bool

	offered bool // as its task was at the start

	// These describe the call of the application, once it has returned.
	took     time.Duration
	timedOut bool
}

// result is the end of an attempt.
type result struct {
	task     *task
	settled  bool
	through  waltz.ID // the last cause of the attempt
	refused  bool     // with ErrPaused
	offer    bool     // another instance may be able to run the task
	attempts int      // that have failed
	again    time.Time
	trouble  error // of the log or the database; the lane then chooses the pause
}

// final is an error after which trying again does not help.
type final struct{ error }

func (f final) Unwrap() error { return f.error }

// Final returns an error that dead-letters a task at once, and ends [Reactor.Persist].
func Final(err error) error { return final{err} }

// trouble is an error of the log or the database.
type trouble struct{ error }

func (t trouble) Unwrap() error { return t.error }

// Trouble returns an error that is not the task's fault. The task is tried again soon, and the attempt does not count.
func Trouble(err error) error { return trouble{err} }

// later is an error that asks for a wait before the next attempt.
type later struct {
	error
	wait time.Duration
}

func (l later) Unwrap() error { return l.error }

// Later returns an error after which the task waits at least for some time.
func Later(wait time.Duration, err error) error { return later{err, wait} }

// WaitAfter returns the wait of [Later], or 0 for other errors.
func WaitAfter(err error) time.Duration {
	asked, _ := errors.AsType[later](err)
	return asked.wait
}

var errExited = errors.New("the function has ended its goroutine")

// start starts an attempt, which gets the slot that the lane has taken, and has entered the gate. The
// lane waits for it in end.
func (l *lane) start(ctx context.Context, t *task) {
	l.started(t)
	l.running++
	a := &Attempt{Task: l.identity(t), Cause: t.cause, Number: t.attempts + 1, Discard: t.discard, l: l, task: t, round: t.round, ctx: ctx}
	a.claim = l.claim.Number
	a.stable = l.claim.Stable
	if l.Subscription != nil {
		a.stable = l.claim.StableMessages
	}
	a.offered = t.offered
	a.MayHaveRun = t.tried || t.round > 0 || t.cause.ID <= l.touched
	t.tried = true
	t.running = true
	crashes, verdict := l.trialStarted(t)
	if l.Subscription != nil {
		l.beginBatch(a)
	}
	go func() {
		err := errExited
		defer func() {
			a.Free()
			a.end(err)
		}()
		if verdict != nil {
			a.Number = crashes
			err = verdict
		} else if failed := a.fetch(); failed != nil {
			err = failed
		} else if failed := a.readDue(); failed != nil {
			err = failed
		} else if failed := l.r.copies.admit(ctx); failed != nil {
			err = failed
		} else {
			err = l.Run(a.ctx, a)
		}
	}()
}

// Requested reports whether an operator has asked for the attempt.
func (a *Attempt) Requested() bool { return a.round > 0 }

// Free gives the attempt's slot to the next one. So a partition that can't take outcomes does not hold up the others.
func (a *Attempt) Free() {
	if !a.freed {
		a.freed = true
		a.l.quotas.give(a.task.subject)
		<-a.l.slots
	}
}

func (a *Attempt) fetch() error {
	if !a.Cause.Skipped {
		return nil
	}
	return a.l.r.Persist(a.ctx, "read the cause of "+a.Reaction, func(ctx context.Context) error {
		all, err := a.l.r.Log.Fetch(ctx, a.Partition, []waltz.ID{a.ID})
		if err == nil {
			a.Cause = all[0]
		} else if errors.Is(err, waltz.ErrCorrupt) {
			err = Final(err)
		}
		return err
	})
}

// PanicError means that the application has panicked.
type PanicError struct {
	Value any
	stack []byte
}

func (e *PanicError) Error() string { return fmt.Sprint("panic: ", e.Value) }

var errTakenOver = errors.New("another instance has taken the reaction over")

// graceMin is the least time for a function to notice that its context has ended.
const graceMin = 2 * time.Second

// Limit calls the application within the reaction's time limit. If that does not return although its context has ended, the
// task is dead-lettered. The call keeps its slot, and if it succeeds after all, that counts.
func (a *Attempt) Limit(ctx context.Context, call func(context.Context) error) (err error) {
	// An effect may have waited for the tables for a long time. A follow-up is safe to repeat.
	if !a.l.Anywhere && a.l.lostAt.Load() > a.claim {
		return errTakenOver
	}

	began := time.Now()
	limit := a.l.Timeout
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	hung := time.AfterFunc(limit+max(limit, graceMin), func() {
		a.l.noteHung()
		a.reportHung(fmt.Errorf("the function has not returned, although its context ended after %v: pass the context to every call that can block", limit))
	})
	defer func() {
		if !hung.Stop() {
			a.l.hung.Add(-1)
		}
		if v := recover(); v != nil {
			err = &PanicError{v, debug.Stack()}
		}
		a.took = time.Since(began)
		a.timedOut = isTimeout(err) || isTimeout(ctx.Err())
		a.l.quotas.noteCall(a.task.subject, a.timedOut)
	}()
	return call(ctx)
}

// isTimeout is true for the deadline of a context, of a connection and of an HTTP client.
func isTimeout(err error) bool {
	failed, is := errors.AsType[net.Error](err)
	return is && failed.Timeout()
}

// stalled reports whether calls that don't return have all slots. Then the lanes are given up, so
// that other instances can continue.
func (s *shared) stalled() bool { return s.hung.Load() >= int64(s.Concurrency) }

// noteHung counts a call that does not return.
func (l *lane) noteHung() {
	if l.hung.Add(1) != int64(l.Concurrency) {
		return
	}
	l.r.Logger.Error("a reaction has stopped in this instance, because as many calls as its Concurrency don't return: "+
		"restart the instance, and pass the context to every call that can block", "reaction", l.Name, "calls", l.Concurrency)
	wake(l.lanes)
}

// end tells the lane what has become of the task. Only the first call counts.
func (a *Attempt) end(err error) {
	a.once.Do(func() {
		l, res := a.l, result{task: a.task, settled: err == nil, through: a.ID, attempts: a.Number}
		if n := len(a.Following); n > 0 {
			res.through = a.Following[n-1].ID
		}

		_, isFinal := errors.AsType[final](err)
		_, isTrouble := errors.AsType[trouble](err)
		switch {
		case err == nil:
			if l.outcomes.Add(1 + int64(len(a.Following))); a.round > 0 || a.Number > 1 {
				a.store(nil)
			}
		case a.ctx.Err() != nil || errors.Is(err, ErrPaused) || errors.Is(err, errTakenOver):
			res.attempts = a.Number - 1
		case a.mustOffer(err):
			res.attempts = a.Number - 1
			res.offer = true
			if l.offerWarning.due() {
				l.r.Logger.Warn("this instance leaves a reaction to others for a lease, because it can't run a task", a.describe(err)...)
			}
		case isTrouble:
			res.attempts = a.Number - 1
			res.trouble = err
			if l.troubleWarning.due() {
				l.r.Logger.Warn("reactions wait for the log or the database", "reaction", a.Reaction, "error", err)
			}
		case l.paused() && !isFinal: // the attempt was running when the pause came
			res.attempts = a.Number - 1
			res.again = l.r.backoffTime().Add(WaitAfter(err))
		case len(a.Following) > 0:
			a.split(&res, err)
		case l.Subscription == nil && (isFinal || a.round > 0 || a.Number >= l.Attempts):
			l.failures.Add(1)
			err = a.setAside(err)
			res.settled = err == nil
		default:
			l.failures.Add(1)
			pause := max(a.pause(), WaitAfter(err))
			if res.again = l.r.backoffTime().Add(pause); a.Number == 1 {
				l.r.Logger.Warn("a reaction has failed, and is tried again", append(a.describe(err), "in", pause.Round(time.Millisecond))...)
			}
			a.noteFailure(err)
		}
		res.refused = errors.Is(err, ErrPaused)
		l.r.gate.attempts.Add(-1)
		l.inbox.ended(res)
	})
}

// pause returns the back-off. It doubles each time, and up to a quarter is left out by chance, so that tasks don't come back together.
func (a *Attempt) pause() time.Duration {
	pause := a.l.BackoffMin
	for n := 1; n < a.Number && pause < a.l.BackoffMax; n++ {
		pause *= 2
	}
	pause = min(pause, a.l.BackoffMax)
	return pause - rand.N(pause/4+1)
}

func (a *Attempt) describe(err error) []any {
	all := []any{"reaction", a.Reaction, "partition", a.Partition, "transaction_id", a.ID, "attempt", a.Number, "error", err.Error()}
	if p, is := errors.AsType[*PanicError](err); is {
		all = append(all, "stack", string(p.stack))
	}
	return all
}

func (a *Attempt) setAside(cause error) error {
	r := a.l.r
	a.store(&reaction.Failure{At: time.Now(), Attempts: a.Number, Error: cause.Error()})
	err := r.Persist(a.ctx, "dead-letter a task of "+a.Reaction, func(ctx context.Context) error {
		_, _, err := r.Host.Commit(ctx, a.Partition, a.AsideKey(a.round), a.Record(reaction.SetAside))
		return err
	})
	if err == nil {
		r.Logger.Error("a task of a reaction is dead-lettered: fix the error, and see waltz reaction retry --help", a.describe(cause)...)
	}
	return err
}

// storeMax limits the wait for the table of errors.
const storeMax = 10 * time.Second

func (a *Attempt) store(f *reaction.Failure) {
	ctx, cancel := context.WithTimeout(a.ctx, storeMax)
	defer cancel()
	if err := a.l.r.Host.StoreFailure(ctx, a.Task, f); err != nil && f != nil && a.l.storeWarning.due() {
		a.l.r.Logger.Warn("the operator's tools will not show the error of a reaction", "reaction", a.Reaction, "error", err)
	}
}

// Record returns a record about the task.
func (a *Attempt) Record(step reaction.Step) *reaction.Record {
	return &reaction.Record{Step: step, Service: a.Service, Reaction: a.Reaction, Cause: &reaction.Position{Partition: a.Partition, ID: a.ID}, By: &a.Task}
}
