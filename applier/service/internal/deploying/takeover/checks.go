package takeover

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/internal/servicestate/fence"
	"github.com/waltz-log/waltz/waltz"
)

// Check must succeed once before the instance decides or is ready. raises says that the instance is about
// to stop the serving release. A *model.Stop ends the instance. After any other error, all checks run again.
//
// With raises, a check must not wait for the applier: some releases apply nothing before their checks have
// passed. A check may read snapshots.
type Check func(ctx context.Context, raises bool) error

// NotReady is an error of a [Check] that may be shown to anybody.
type NotReady string

func (e NotReady) Error() string { return string(e) }

const errRetired = NotReady("the instance is shutting down")

// checkError wraps the error of a [Check].
type checkError struct{ error }

func (e checkError) Unwrap() error { return e.error }

// Retire keeps an instance that is shutting down from beginning a takeover.
func (c *Controller) Retire() { c.retired.Store(true) }

// MayTakeOver runs the checks, if the instance must raise the fence. Call it before any step that stops
// the serving release, such as the seal of an index.
func (c *Controller) MayTakeOver(ctx context.Context) error {
	if standing, _ := c.Fences.standing(); standing != fence.Raising {
		return nil
	}
	return c.inTurn(ctx, c.runChecks)
}

func (c *Controller) checksFirst() bool { return c.ReadToEnd != nil }

// MayApply waits until the instance may apply transactions. The result is false if ctx or the instance has ended first.
func (c *Controller) MayApply(ctx context.Context) bool {
	if !c.checksFirst() {
		return true
	}
	select {
	case <-c.checked:
		return true
	case <-ctx.Done():
	case <-c.Life.Done():
	}
	return false
}

// Problem returns why the instance may not apply transactions yet, or nil. The error may be shown to anybody.
func (c *Controller) Problem() error {
	if problem := c.problem.Load(); problem != nil && !c.isChecked() {
		return *problem
	}
	return nil
}

// checkFirst runs the checks of an instance that applies nothing before they have passed.
func (c *Controller) checkFirst(ctx context.Context) error {
	if !c.checksFirst() || c.isChecked() {
		return nil
	}
	if err := c.ReadToEnd(ctx); err != nil {
		return checkError{err}
	}
	err := c.inTurn(ctx, c.runChecks)
	if err == nil && !c.isChecked() {
		err = cmp.Or(c.Fences.Refusal(), ErrFenced)
	}
	if _, is := errors.AsType[NotReady](err); is || errors.Is(err, ErrFenced) {
		c.problem.Store(&err)
	}
	return err
}

// inTurn calls do while no other goroutine checks the instance or raises the fence.
func (c *Controller) inTurn(ctx context.Context, do func(context.Context) error) error {
	select {
	case c.turn <- struct{}{}:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	defer func() { <-c.turn }()
	return do(ctx)
}

// runChecks runs the checks, unless they have passed or the instance is fenced. The caller has the turn.
func (c *Controller) runChecks(ctx context.Context) error {
	standing, _ := c.Fences.standing()
	raises := standing == fence.Raising || c.checksFirst() && !c.isChecked()
	if raises && c.retired.Load() {
		return errRetired
	}
	if standing == fence.Fenced || c.isChecked() {
		return nil
	}
	if raises {
		select {
		case <-c.running: // until then, the program may still fail, as on a port that is in use
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	for _, check := range c.Checks {
		err := check(ctx, raises)
		if reason, is := errors.AsType[*model.Stop](err); is {
			return c.Stop(reason)
		}
		if err != nil {
			return checkError{err}
		}
	}
	if raises && c.retired.Load() {
		return errRetired
	}
	close(c.checked)
	c.Fences.notify()
	return nil
}

// awaitPartitions waits until the tables have caught up in each partition that lacks the program's record.
// A takeover that began while a partition is away would leave no release ready.
func (c *Controller) awaitPartitions(ctx context.Context) error {
	if standing, _ := c.Fences.standing(); standing != fence.Raising {
		return nil
	}
	for _, p := range c.Fences.set {
		if c.Fences.History(p).Standing(&c.Fences.program) != fence.Raising {
			continue
		}
		end, err := c.Log.HighWaterMark(ctx, p)
		if err == nil && end != waltz.None {
			err = c.Tables.WaitFor(ctx, p, end)
		}
		if err == nil {
			err = c.Fences.Reach(ctx, p, end)
		}
		if err != nil {
			return fmt.Errorf("catch up with partition %d before the takeover: %w", p, err)
		}
	}
	return nil
}
