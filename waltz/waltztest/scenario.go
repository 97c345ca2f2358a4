package waltztest

import (
	"context"
	"errors"

	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// View is what the function Open of a package such as applier/sqlite returns.
type View[S any] interface {
	txcontext.View[S]
	Run(ctx context.Context) error
	Close() error
}

// Scenario is a unit test of transaction contexts: given some events, a context commits that event, or declines.
// It uses partition 0. The handlers, the tables and all checks are the real ones, so a missing lock fails the test.
type Scenario[S any] struct {
	// Runner is for contexts with an idempotency key, and for code that needs a runner.
	Runner *txcontext.Runner[S]

	log *Log
}

// NewScenario runs a view that was opened on a client of the log. It is closed when the test ends.
func NewScenario[S any](l *Log, view View[S]) *Scenario[S] {
	l.t.Helper()
	ctx, stop := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- view.Run(ctx) }()
	l.t.Cleanup(func() {
		stop()
		l.check(errors.Join(<-ended, view.Close()))
	})

	runner, err := txcontext.NewRunner(l.Client(), view, txcontext.Options{})
	l.must(err)
	l.t.Cleanup(func() { l.check(runner.Close()) })
	return &Scenario[S]{Runner: runner, log: l}
}

// Given commits an event without a decision, and waits until the tables have it. If the event follows a decision, and
// changes what that has read, pass the locks with which your program commits it.
func (s *Scenario[S]) Given[T any](kind waltz.Kind[T], event T, locks ...waltz.LockID) {
	s.log.t.Helper()
	_, err := s.run(func(_ context.Context, _ S, b *txcontext.Builder) error {
		b.Append(locks...)
		return kind.Put(b, event)
	})
	s.log.must(err)
}

// Commits runs a context, and returns its event. It fails the test unless the context commits an event of that kind.
func (s *Scenario[S]) Commits[T any](execute func(context.Context, S, *txcontext.Builder) error, kind waltz.Kind[T]) T {
	s.log.t.Helper()
	result, err := s.run(execute)
	s.log.must(err)
	event, err := kind.Decode(*result.Event)
	s.log.must(err)
	return event.Value
}

// Declines runs a context, and returns its reason. It fails the test unless the context declines.
func (s *Scenario[S]) Declines(execute func(context.Context, S, *txcontext.Builder) error) (reason error) {
	s.log.t.Helper()
	result, err := s.run(execute)
	if declined, is := errors.AsType[*txcontext.DeclinedError](err); is {
		return declined.Reason
	}
	s.log.must(err)
	s.log.t.Fatalf("waltztest: the context should decline, but has committed %s", result.Event.Data)
	return nil
}

func (s *Scenario[S]) run(execute func(context.Context, S, *txcontext.Builder) error) (txcontext.Result, error) {
	ctx, cancel := context.WithTimeout(s.log.t.Context(), setupMax)
	defer cancel()
	return s.Runner.Run(ctx, txcontext.Work[S]{Execute: execute}, txcontext.WaitApplied())
}

func (l *Log) must(err error) {
	l.t.Helper()
	if err != nil {
		l.t.Fatalf("waltztest: %v", err)
	}
}
