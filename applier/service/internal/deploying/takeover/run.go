package takeover

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/servicestate/fence"
)

// retryEvery is how often a step that must wait is tried again, and the first pause after a failure.
const retryEvery = time.Second

// confirmEvery is the time between two calls of [Hooks.Confirm].
const confirmEvery = 20 * time.Second

// Run takes over without waiting for a decision, and follows the fence until ctx ends. Call it once.
func (c *Controller) Run(ctx context.Context, hooks Hooks) {
	close(c.running)
	r := runner{Controller: c, hooks: hooks}
	r.job = retry.Job{Name: "become active", Logger: c.Logger, Pauses: retry.Backoff{Min: retryEvery, Max: 5 * retryEvery}}
	defer r.job.Reset()
	for ctx.Err() == nil {
		var again <-chan time.Time
		if err := r.step(ctx); err != nil {
			again = time.After(r.failed(ctx, err))
		} else {
			r.job.Reset()
		}
		var confirm <-chan time.Time
		if r.deactivate != nil && hooks.Confirm != nil {
			confirm = time.After(confirmEvery)
		}
		select {
		case <-confirm:
			r.confirm()
		case <-c.Fences.changed:
		case <-again:
		case <-ctx.Done():
		}
	}
}

// runner is the state of [Controller.Run].
type runner struct {
	*Controller
	hooks      Hooks
	caughtUp   bool
	fenced     bool
	deactivate context.CancelFunc // ends the context of Hooks.Active; nil unless the instance is active
	confirm    func()             // calls Hooks.Confirm for the last activation
	records    int                // in the first partition, when the instance became active
	reason     string             // why the instance is not ready, as last logged
	job        retry.Job
}

func (r *runner) step(ctx context.Context) error {
	if !r.caughtUp {
		if err := r.catchUp(ctx); err != nil {
			return err
		}
		r.caughtUp = true
		r.behind.Store(false)
	}
	err := r.advance(ctx)
	standing, p := r.Fences.standing()
	r.hooks.Pause(standing != fence.Admitted || !r.isChecked())
	history := r.Fences.History(p)
	if standing == fence.Fenced && !r.fenced {
		r.Logger.Warn("the instance no longer decides or runs reactions, and is not ready", "reason", r.Fences.refusal(history))
	}
	r.fenced = standing == fence.Fenced
	// A takeover and its rollback may arrive together. The hook must learn of the rollback.
	if r.deactivate != nil && (standing != fence.Admitted || len(history.Entries) != r.records) {
		r.deactivate()
		r.deactivate = nil
	}
	if err != nil || standing != fence.Admitted || !r.isChecked() || r.deactivate != nil {
		return err
	}
	var active context.Context
	active, r.deactivate = context.WithCancel(ctx)
	r.records = len(history.Entries)
	restored := r.restored(history)
	r.confirm = func() { r.hooks.Confirm(active, restored) }
	r.hooks.Active(active, restored)
	if len(history.Entries) > 0 {
		r.Logger.Info("the fence admits this instance", "fence", history.Current().Number)
	}
	return nil
}

// restored reports whether the fence has admitted a higher version, and has come back from there.
func (r *runner) restored(h *fence.History) bool {
	own := r.Fences.program.Version
	higher := func(e fence.Entry) bool { return e.Version > own }
	return h.Current().Version <= own && slices.ContainsFunc(h.Entries, higher)
}

// failed reports the error of a step, and returns the pause before the next one.
func (r *runner) failed(ctx context.Context, err error) time.Duration {
	_, logged := errors.AsType[*unservedError](err)
	_, ends := errors.AsType[*model.Stop](err) // the instance returns the reason
	reason, waits := errors.AsType[NotReady](err)
	switch {
	case logged || ends || ctx.Err() != nil || r.Life.Err() != nil:
	case !waits:
		return r.job.Failed(ctx, err)
	case err.Error() != r.reason:
		r.reason = err.Error()
		r.Logger.Info("the instance is not ready", "reason", reason)
	}
	r.job.Reset()
	return retryEvery
}
