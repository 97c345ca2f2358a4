package service

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/deploy"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/preflight"
	"github.com/waltz-log/waltz/applier/service/internal/running/lifecycle"
	"github.com/waltz-log/waltz/applier/service/internal/running/loss"
	"github.com/waltz-log/waltz/applier/service/internal/running/owner"
	"github.com/waltz-log/waltz/internal/base/retry"
)

// instance holds the parts of a service. Each part knows only those above it, and gets them in its constructor.
type instance struct {
	*environment
	*lasting
	checks   *preflight.Start
	tables   *tables
	reporter *reporter
	decider  *decider
	steps    *steps

	noteDroppedTables func(context.Context)

	declared  bool         // Open has told the log the names of the kinds
	histories atomic.Int32 // that are being read
}

func openInstance(ctx context.Context, c candidate, kept *lasting) (*instance, error) {
	c.extend(kept.part, c.reactions)
	s := &instance{environment: c.environment, lasting: kept, checks: &preflight.Start{Candidate: c.forChecks()}}
	s.noteDroppedTables = c.noteDroppedTables
	ctx = retry.WithBoard(ctx, s.board)

	// Some parts wait for as long as the instance lives, so a canceled Open must end it.
	untie := context.AfterFunc(ctx, s.owner.End)
	err := s.openParts(ctx, c)
	if !untie() && err == nil {
		return nil, errors.Join(context.Cause(ctx), s.close())
	}
	if err != nil {
		s.owner.End()
		s.reporter.stop(err)
		s.noteDroppedTables(ctx)
		return nil, fmt.Errorf("open service %s: %w", s.name, err)
	}

	declaring, cancel := context.WithTimeout(ctx, declareWait)
	defer cancel()
	s.declared = s.declare(declaring)
	return s, nil
}

func (s *instance) openParts(ctx context.Context, c candidate) (err error) {
	moved, err := c.moveBack(ctx) // the checks read the tables
	if err != nil {
		return err
	}
	defer func() {
		if moved && err != nil {
			err = errors.Join(err, c.releaseNames(err))
		}
	}()

	// Opening the tables may migrate them, and a refused release must write nothing else.
	if err := s.checks.BeforeWrites(ctx); err != nil {
		return deploy.WithGrants(err, "")
	}

	if s.tables, err = openTables(ctx, c, s.checks.Candidate); err != nil {
		return err
	}
	defer func() {
		if err != nil {
			err = s.tables.explain(errors.Join(err, s.tables.Close()))
		}
	}()
	if err := s.checks.BeforeDeploy(ctx); err != nil {
		return err
	}

	s.checkSite(ctx, c.options)

	// The heartbeats begin before the deploy, so that one which hangs shows in the status.
	if s.reporter, err = startReporter(c, s.tables, s.describe); err != nil {
		return err
	}
	if err := s.tables.deploy(ctx, c.options, s.checks.Site(s.tables.decoder)); err != nil {
		return err
	}
	s.reporter.wake()
	s.tables.member.Identify(ctx, s.checks.Peers.Database, c.options.Site)
	s.tables.member.Prepare(s.checks.Peers.Catalog)

	if s.decider, err = newDecider(ctx, c, s.tables, &s.counters); err != nil {
		return err
	}
	s.steps = newSteps(s.checks, s.tables, s.decider.reactions)
	return nil
}

// run runs an instance until ctx ends or a job fails. Then it calls stopServer, and finishes what has
// begun. If the log has lost its tail or is missing, it finishes nothing, and returns the next instance's witness.
func (s *instance) run(ctx context.Context, stopServer func()) (*loss.Witness, error) {
	ctx = retry.WithBoard(ctx, s.board)
	working, stopWork := context.WithCancel(ctx)
	defer stopWork()

	var cause error // may be read once the owner has ended
	jobs := s.jobs(func(err error) {
		cause = err
		stopWork()
	})
	ended := make(chan error, 1)
	go func() {
		err := s.owner.Run(ctx, owner.Instance{
			Start: s.steps.start, Do: s.steps.do, Facts: s.steps.facts, Jobs: jobs, Notify: s.notify,
			FenceMoved: s.tables.fences.Changed(), Draining: s.stop.begun, Logger: s.logger.Logger,
		})
		s.tables.member.Leave(ctx)
		ended <- err
	}()

	select {
	case <-working.Done():
	case <-s.owner.Life().Done():
	}
	if s.lacksLog(ctx) {
		s.owner.Stop()
		<-ended //nolint:errcheck // the missing database has caused it
		return s.awaitLog(ctx)
	}
	if s.hasLost(ctx) {
		next, err := s.reportLoss(ctx)
		<-ended //nolint:errcheck // the next instance meets an error again, unless the loss has caused it
		return next, err
	}

	// Requests need the decisions, and those need the applier, so they end in this order.
	s.stop.begin()
	stopServer()
	err := s.stop.finish(ctx, s.decider.runner.Shutdown)
	s.owner.Stop()
	err = errors.Join(err, s.explainEnd(<-ended))
	if err != nil {
		s.noteDroppedTables(context.WithoutCancel(ctx))
	}

	if s.witness.Err() != nil {
		_, failed := s.reportLoss(ctx)
		err = errors.Join(err, failed)
	}
	return nil, errors.Join(cause, err)
}

// notify passes a new status on to the reactions and the operator.
func (s *instance) notify(old, now lifecycle.Status) {
	if r := s.decider.reactions; r != nil {
		r.SetPaused(!now.Reacts)
	}

	switch {
	case now.State == old.State:
	case now.State == lifecycle.Draining:
		s.logger.Info("the instance is shutting down: it finishes its requests and effects first")
	case now.State == lifecycle.Stopped && now.Midway:
		s.logger.Warn("the instance stops during its takeover, so perhaps no release serves: start this release again, or roll back as waltz service status says")
	default:
		s.logger.Debug("the instance has a new state", "state", now.State.String())
	}

	if now.Fenced && !old.Fenced {
		s.tables.member.Wake()
		s.logger.Warn("the instance no longer decides or runs reactions, and is not ready", "reason", s.tables.fences.Refusal())
	}
}

// explainEnd turns the errors of the jobs into the error of Run.
func (s *instance) explainEnd(err error) error {
	if reason, is := errors.AsType[*model.Stop](err); is {
		return fmt.Errorf("service %s has stopped: %w", s.name, s.tables.decoder.Named(reason))
	}
	if stopped, is := errors.AsType[*applier.TransactionError](err); is && stopped.Fault.Class != applier.ClassConfiguration {
		return fmt.Errorf("%w\nthis transaction stays in the log: change the apply function of %q or its table so that it succeeds, and start again", err, stopped.Kind)
	}
	return err
}

// close closes everything but the log.
func (s *instance) close() error {
	s.owner.End()
	s.reporter.stop(nil)
	return errors.Join(s.decider.runner.Close(), s.decider.reactions.close(), s.tables.Close())
}
