package captured

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
)

// Rebuild is a request to copy all tables again. Its zero value has not been made yet.
type Rebuild struct{ number int64 }

func (s *Store) request(ctx context.Context, r *Rebuild) error {
	if r.number != 0 {
		return nil
	}
	if _, err := s.exec(ctx, s.pool(), "UPDATE "+s.control+" SET rebuilds = rebuilds + 1"); err != nil {
		return err
	}
	return sqltable.First(ctx, s.pool(), "SELECT rebuilds FROM "+s.control, &r.number)
}

// checkViews returns [ErrOtherViews] if a process runs the sink with other views than those of the file.
func (s *Store) checkViews(ctx context.Context) error {
	st, err := s.look(ctx)
	if err != nil || !s.hasOtherViews(st) {
		return err
	}
	// The report may be that of a killed process, so only the next one counts.
	if err := s.AwaitStopped(ctx); !errors.Is(err, ErrRunning) {
		return err
	}
	st, err = s.look(ctx)
	if err != nil || !s.hasOtherViews(st) {
		return err
	}
	return ErrOtherViews
}

// AwaitRebuild asks the running sink for a rebuild, unless that was done, and waits until readers see the result.
// The error is [ErrNotRunning] if no sink runs, or if it ends meanwhile. With [ErrOtherViews], nothing was asked.
func (s *Store) AwaitRebuild(ctx context.Context, r *Rebuild, log *slog.Logger) error {
	if err := s.checkViews(ctx); err != nil {
		return err
	}
	for logged := time.Now(); ; {
		st, err := s.look(ctx)
		if err != nil {
			return err
		}
		switch shown := st.shown(); {
		case r.number != 0 && shown != nil && shown.Rebuilds >= r.number:
			return nil
		case st.paused():
			return errPaused
		case !st.running:
			return ErrNotRunning
		case r.number != 0 && st.report.Rebuilds >= r.number && st.report.Problem != "":
			return errors.New("the running sink can't continue: " + st.report.Problem)
		}
		if err := s.request(ctx, r); err != nil && !s.isLocked(err) {
			return err
		}
		if time.Since(logged) >= progressEvery {
			log.Info("waiting for the running sink", "state", st.report.State, "reason", st.report.Detail+st.report.CapturerProblem)
			if p, err := s.progress(ctx, st); err == nil {
				logProgress(log, p)
			}
			logged = time.Now()
		}
		if retry.Sleep(ctx, pollEvery/5) != nil {
			return context.Cause(ctx)
		}
	}
}

// Rebuild makes a request, unless that was done, and runs until readers see the result. A problem ends it.
func (r *Runner) Rebuild(ctx context.Context, rebuild *Rebuild) error {
	if err := r.store.create(ctx); err != nil {
		return err
	}
	if err := r.store.request(ctx, rebuild); err != nil {
		return err
	}
	err := r.runUntil(ctx, func(p *position) bool { return p.Rebuilds >= rebuild.number })
	return errors.Join(err, context.Cause(ctx))
}

// Outlook is the state from which a rebuild would begin.
type Outlook struct {
	Shown   int  // the version that readers see, or 0
	Fits    bool // that version has the mirrors that the file needs
	Running bool
}

// CheckRebuild returns the error with which [Store.AwaitRebuild] would refuse to begin. It changes nothing.
func (s *Store) CheckRebuild(ctx context.Context, bind Binder) (Outlook, error) {
	st, err := s.look(ctx)
	if err != nil {
		return Outlook{}, err
	}
	o := Outlook{Running: st.running}
	if shown := st.shown(); shown != nil {
		v, err := s.load(ctx, shown)
		if err != nil {
			return o, err
		}
		b, err := bind(&v.catalog.Catalog, v.Version, v.Invalid...)
		o.Shown = v.Version
		o.Fits = err == nil && v.fits(b)
	}
	if st.paused() {
		return o, errPaused
	}
	return o, s.checkViews(ctx)
}
