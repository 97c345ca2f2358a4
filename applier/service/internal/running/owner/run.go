package owner

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/running/lifecycle"
	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/base/xslices"
)

// Instance is what an owner runs.
type Instance struct {
	Start lifecycle.Start
	Jobs  []Job
	// Do carries out a step. Calls don't overlap. A *model.Stop ends the instance.
	Do func(ctx context.Context, step lifecycle.Step, takesOver bool) error

	// Facts and Notify are called by the owner's goroutine, and must not block. Notify gets each status before
	// it is published.
	Facts  func() lifecycle.Facts
	Notify func(old, now lifecycle.Status)

	FenceMoved <-chan struct{} // has a token after a new record of the fence
	Draining   <-chan struct{} // is closed when the instance must prepare to stop
	Logger     *slog.Logger
}

// retryEvery is how often a step that must wait is tried again, and the first pause after a failure.
const retryEvery = time.Second

// loop is the state of the owner's goroutine.
type loop struct {
	*Owner
	Instance
	machine     *lifecycle.Machine
	drainBegins <-chan struct{} // Draining, until that is closed
	err         error           // why the instance has ended

	jobs     []*job
	returned chan outcome

	finished chan error       // gets the result of the running step; nil if none runs
	again    <-chan time.Time // nil unless a failed step waits for its next attempt
	failures retry.Job
	logged   string // why the instance is not ready
}

// Run advances the instance until it has ended, and all its steps and jobs have returned. Call it once.
// Steps and jobs get the values of ctx, but its end means nothing.
func (o *Owner) Run(ctx context.Context, in Instance) error {
	l := &loop{Owner: o, Instance: in, machine: lifecycle.New(in.Start), drainBegins: in.Draining, returned: make(chan outcome)}
	l.jobs = xslices.Map(in.Jobs, func(j Job) *job { return &job{Job: j} })
	l.failures = retry.Job{Name: "become active", Logger: in.Logger, Pauses: retry.Backoff{Min: retryEvery, Max: 5 * retryEvery}}
	defer l.failures.Reset()

	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	for l.advance(ctx) {
		l.awaitEvent()
	}

	// The work is canceled first, so that it does not take the end of its parts for a failure.
	cancel()
	l.End()

	if l.finished != nil {
		<-l.finished //nolint:errcheck // the step was canceled
	}
	for slices.ContainsFunc(l.jobs, (*job).finishing) {
		l.jobReturned(<-l.returned)
	}
	return l.err
}

// advance does what the machine asks for, and reports whether the instance still runs.
func (l *loop) advance(ctx context.Context) bool {
	// The question is read before the facts, so the answer reflects all that its asker has seen.
	question := l.asked.Load()
	stopping := l.stopping.Load()
	l.observe()
	l.machine.Ask(question)
	if l.life.Err() != nil {
		l.machine.End(lifecycle.Stopped)
	}

	if step := l.machine.Next(); step != lifecycle.None {
		takesOver := l.machine.TakesOver()
		finished := make(chan error, 1)
		l.finished = finished
		go func() { finished <- l.Do(ctx, step, takesOver) }()
	}

	status := l.machine.Status()
	l.Notify(l.Status(), status)
	for _, j := range l.jobs {
		j.follow(ctx, status.State, l.returned)
	}
	l.publish(status)

	if !status.Failing {
		l.failures.Reset()
	}
	if stopping && !slices.ContainsFunc(l.jobs, (*job).finishing) {
		l.machine.End(lifecycle.Stopped)
		parallel.Wake(l.wake)
	}
	return !status.State.In(lifecycle.Ended)
}

func (l *loop) observe() {
	facts := l.Facts()
	facts.Draining = parallel.Closed(l.Draining)
	l.machine.Observe(facts)
}

func (l *loop) awaitEvent() {
	select {
	case err := <-l.finished:
		l.stepReturned(err)
	case result := <-l.returned:
		l.jobReturned(result)
	case <-l.again:
		l.again = nil
		l.machine.Retry()
	case <-l.drainBegins:
		l.drainBegins = nil // a closed channel would end each wait
		l.leave()
	case <-l.FenceMoved:
	case <-l.wake:
	case <-l.life.Done():
	}
}

func (l *loop) stepReturned(err error) {
	l.finished = nil
	l.observe() // the step may have changed the facts
	l.machine.Finish(err)

	if _, refused := errors.AsType[*model.Stop](err); refused {
		l.fail(err)
	} else if err != nil && l.again == nil { // the attempts that requests cause during a pause don't count
		l.again = time.After(l.report(err))
	}
}

// report tells the operator why a step has failed, and returns the pause before the next attempt.
func (l *loop) report(err error) time.Duration {
	if lifecycle.Public(err) == nil {
		return l.failures.Failed(l.life, err)
	}

	if reason := err.Error(); reason != l.logged {
		l.logged = reason
		l.Logger.Info("the instance is not ready", "reason", reason)
	}
	l.failures.Reset()
	return retryEvery
}

func (l *loop) jobReturned(result outcome) {
	result.job.running = false
	l.Logger.Debug("a background job has ended", "job", result.job.Name, "error", result.err)

	if errors.Is(result.err, ErrLost) {
		l.machine.End(lifecycle.Lost)
	} else if result.err != nil {
		l.fail(result.err)
	}
}

func (l *loop) fail(err error) {
	l.err = errors.Join(l.err, err)
	l.machine.End(lifecycle.Stopped)
}
