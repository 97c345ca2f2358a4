package service

import (
	"context"
	"database/sql"
	"errors"
	"time"

	"github.com/waltz-log/waltz/applier/internal/history"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/running/lifecycle"
	"github.com/waltz-log/waltz/applier/service/internal/running/owner"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/waltz"
)

// jobs lists the background work of a running instance. Only the heartbeat is not here, because it also reports the
// opening and the end. A job's error ends the instance at once, and drainFor ends it after its running requests.
func (s *instance) jobs(drainFor func(error)) []owner.Job {
	t := s.tables
	d := s.decider

	remembers := lifecycle.Running
	if s.steps.start.Deferred { // its memory, too, can lock the serving release out
		remembers = lifecycle.Applying
	}
	react := func(ctx context.Context) {
		if err := d.reactions.run(ctx); err != nil {
			drainFor(err)
		}
	}

	return []owner.Job{
		{Name: "applier", In: lifecycle.Applying, Run: s.runApplier},
		{Name: "memory", In: remembers, Run: s.runMemory},
		{Name: "index cleanup", In: lifecycle.Applying, Run: t.indexes.Tidy},
		{Name: "added columns", In: lifecycle.Applying, Run: t.checkColumns},

		// A draining instance hands its reactions over while it still answers requests.
		{Name: "reactions", In: lifecycle.Running &^ lifecycle.Draining, Run: infallible(react)},

		{Name: "activation", In: lifecycle.Active, Run: infallible(s.announceActive)},
		{Name: "forwarding", In: lifecycle.Active, Run: infallible(s.runForwarder)},
		{Name: "removed routes", In: lifecycle.Active, Run: infallible(func(ctx context.Context) { s.handlers.warnOfGoneRoutes(ctx, d) })},

		{Name: "reports", In: lifecycle.Running, Run: infallible(t.reports.run)},
		{Name: "alarms", In: lifecycle.Running, Run: infallible(t.storeAlarms)},
		{Name: "extension", In: lifecycle.Running, Run: infallible(s.runExtension)},
		{Name: "key expiry", In: lifecycle.Running, Run: infallible(d.expiry.Run)},
		{Name: "archive watch", In: lifecycle.Running, Run: infallible(func(ctx context.Context) { s.archived.Watch(ctx, t.Status) })},
		{Name: "record copies", In: lifecycle.Running, Run: infallible(func(ctx context.Context) { s.copier.Run(ctx, t.Store) })},
		{Name: "published declarations", In: lifecycle.Running, Run: infallible(t.member.Run)},
		{Name: "kind names", In: lifecycle.Running, Run: infallible(s.declareLate)},
		{Name: "retention check", In: lifecycle.Running, Run: s.awaitRetention},
		{Name: "refusal watch", In: lifecycle.Running, Run: s.awaitRefusal},
		{Name: "loss watch", In: lifecycle.Running, Run: s.awaitLoss},
	}
}

// infallible makes a job of work that never ends the instance.
func infallible(run func(context.Context)) func(context.Context) error {
	return func(ctx context.Context) error {
		run(ctx)
		return nil
	}
}

func (s *instance) runApplier(ctx context.Context) error {
	defer s.owner.Stop() // also if the applier ends without an error

	stopSampling := s.tables.samples.Start(ctx) // it must read the stored samples before the first batch
	defer stopSampling()

	err := s.tables.Run(ctx)
	s.tracer.stopped(err)
	return err
}

func (s *instance) runMemory(ctx context.Context) error {
	if s.decider.memory == nil {
		return nil
	}
	defer s.owner.Stop()

	err := s.decider.memory.Run(ctx)
	if errors.Is(err, history.ErrLost) {
		s.witness.Note()
	}
	if errors.Is(err, waltz.ErrClosed) { // Close closes the log, too
		return nil
	}
	return err
}

// checkColumns does the check of added columns, if the start has postponed it.
func (t *tables) checkColumns(ctx context.Context) error {
	job := retry.Job{Name: "check that the log leaves new columns null", Logger: t.env.logger.Logger, Pauses: retry.Backoff{Min: time.Second, Max: time.Minute}}
	defer job.Reset()

	// The first pause leaves the CPU to the rest of the start.
	for pause := time.Second; t.metadata.ColumnsPending() && retry.Sleep(ctx, pause) == nil; {
		err := withDB(t.database, func(db *sql.DB) error { return t.metadata.CheckColumns(ctx, db) })
		if _, stops := errors.AsType[*model.Stop](err); stops || err == nil {
			t.metadata.NoteMissed(t.Store) // the process may be killed before Close
			return err
		}
		pause = job.Failed(ctx, err)
	}
	return nil
}

func (s *instance) declareLate(ctx context.Context) {
	if !s.declared {
		s.declare(ctx)
	}
}

func (s *instance) awaitRetention(ctx context.Context) error {
	if err := s.checks.AwaitRetention(ctx); ctx.Err() == nil && !errors.Is(err, waltz.ErrClosed) {
		return err
	}
	return nil
}

// awaitRefusal ends the instance when any part finds that the program does not fit the log or the tables.
func (s *instance) awaitRefusal(ctx context.Context) error {
	select {
	case reason := <-s.tables.decoder.Stopped():
		return reason
	case <-ctx.Done():
		return nil
	}
}

func (s *instance) awaitLoss(ctx context.Context) error {
	if s.witness.Wait(ctx) {
		return owner.ErrLost
	}
	return nil
}
