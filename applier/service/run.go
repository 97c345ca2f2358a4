package service

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/internal/history"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/takeover"
	"github.com/waltz-log/waltz/applier/service/internal/running/loss"
	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/waltz"
)

// Run applies committed transactions to the tables, and runs the reactions, until ctx ends. Then it finishes the decisions and reactions
// that have begun, closes the service and returns nil. If a transaction can't be applied, Run
// returns the reason. At a transaction that the service does not fully understand, Run returns [ErrOutdated].
//
// If the log loses its last transactions, the service starts again from its tables within Run, and its reactions
// wait for waltz reaction release. If the tables still have such a transaction, Run returns applier.ErrDiverged.
func (s *Service) Run(ctx context.Context) error {
	return s.run(ctx, func(ctx context.Context) error {
		<-ctx.Done()
		return nil
	})
}

// Serve does the same as [Service.Run], and serves HTTP at an address like 127.0.0.1:8080. When ctx
// ends, it first answers the requests that it has accepted. If handler is nil, it serves
// http.DefaultServeMux. It hides the debug pages that imports register there: see [DefaultHandler].
func (s *Service) Serve(ctx context.Context, address string, handler http.Handler) error {
	listener, err := net.Listen("tcp", address)
	if err != nil {
		err = fmt.Errorf("serve HTTP: %w", err)
		s.current().reporter.stop(err)
		return errors.Join(err, s.Close())
	}
	defer listener.Close() // the instance may be refused before it serves
	server := &http.Server{Handler: s.Limit(handler), ReadHeaderTimeout: s.current().requestMax}
	return s.run(ctx, func(ctx context.Context) error {
		served := make(chan error, 1)
		go func() { served <- server.Serve(listener) }()
		s.current().logger.Info("serving HTTP", "address", "http://"+listener.Addr().String())
		select {
		case err := <-served:
			return fmt.Errorf("serve HTTP: %w", err)
		case <-ctx.Done():
		}
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), drainMax)
		defer cancel()
		err := server.Shutdown(ctx)
		if end := <-served; !errors.Is(end, http.ErrServerClosed) {
			err = errors.Join(err, end)
		}
		return err
	})
}

// Drain announces that the instance will stop, and returns at once. From then on the instance is not ready, begins
// no takeover, and hands its reactions over. It still decides and reads until the context of [Service.Run] or
// [Service.Serve] ends. Call Drain at SIGTERM, and end that context when your load balancer has noticed.
func (s *Service) Drain() { s.drain() }

// drainMax is how long requests and decisions that have begun may take after the context has ended.
const drainMax = 10 * time.Second

// run applies the log while work runs. work ends when its context does. That is when ctx ends or
// when the view stops.
func (s *Service) run(ctx context.Context, work func(context.Context) error) error {
	err := s.current().handlers.close()
	if err == nil {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		var failed error
		stopWork := parallel.Start(ctx, func(ctx context.Context) {
			defer cancel()
			failed = work(ctx)
		})
		err = s.runInstances(ctx, stopWork)
		stopWork()
		err = errors.Join(failed, err)
	}
	s.current().reporter.stop(err)
	return errors.Join(err, s.Close())
}

// run runs an instance until ctx ends or the view stops. Then it calls drain, and finishes what has
// begun. If the log has lost its tail, it finishes nothing, and returns the next instance's witness.
func (s *instance) run(ctx, announced context.Context, drain func()) (*loss.Witness, error) {
	ctx = retry.WithBoard(ctx, &s.reporter.board)
	s.reporter.describe.Store(new(s.describe))
	working, stopWork := context.WithCancel(ctx)
	defer stopWork()
	reacting, stopReacting := context.WithCancel(working)
	defer stopReacting()
	defer context.AfterFunc(announced, stopReacting)()
	context.AfterFunc(reacting, s.takeover.Retire)
	applying, stopApplying := context.WithCancel(context.WithoutCancel(ctx))
	defer stopApplying()
	applied := make(chan error, 1)
	go func() {
		defer stopWork()
		applied <- s.follow(applying)
	}()
	var declaring sync.WaitGroup
	defer declaring.Wait() // it ends with applying
	if !s.declared {
		declaring.Go(func() { s.declare(applying) })
	}
	reacted := make(chan error, 1)
	go func() {
		err := s.reactions.run(reacting)
		if err != nil {
			stopWork()
		}
		reacted <- err
	}()
	if s.witness.Wait(working) || s.hasLost(ctx) {
		s.end()
		stopWork()
		stopApplying()
		next, err := s.reportLoss(ctx)
		_, _ = <-reacted, <-applied // the next instance meets an error again, unless the loss has caused it
		return next, err
	}
	drain()
	draining, cancel := context.WithTimeout(applying, drainMax)
	defer cancel()
	err := errors.Join(s.decider.runner.Shutdown(draining), <-reacted)
	stopApplying()
	if s.witness.Err() != nil {
		_, failed := s.reportLoss(ctx)
		err = errors.Join(err, failed)
	}
	return nil, errors.Join(err, <-applied)
}

// follow brings committed transactions into the tables and into the memory.
func (s *instance) follow(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	context.AfterFunc(ctx, s.end)
	var (
		others     sync.WaitGroup
		remembered error
		refused    error
		reason     *model.Stop
	)
	others.Go(func() {
		defer cancel()
		select {
		case reason = <-s.decoder.Stopped():
		case <-ctx.Done():
		}
	})
	active := activation{environment: s.environment, tables: s.tables, reactions: s.reactions, fences: s.takeover.Fences}
	hooks := takeover.Hooks{Pause: s.pauseReactions, Active: active.begin, Confirm: active.confirm}
	others.Go(func() { s.takeover.Run(ctx, hooks) })
	others.Go(func() { s.tables.reports.run(ctx) })
	others.Go(func() { s.handlers.warnOfGoneRoutes(ctx, s.decider) })
	others.Go(func() { s.decider.expiry.Run(ctx) })
	others.Go(func() { s.archived.Watch(ctx, s.tables.Status) })
	others.Go(func() { s.copier.Run(ctx, s.tables.Store) })
	if !s.whole {
		others.Go(func() {
			if err := checkWholeLog(ctx, s.log); err != nil && ctx.Err() == nil && !errors.Is(err, waltz.ErrClosed) {
				refused = fmt.Errorf("service %s has stopped: %w", s.name, err)
				cancel()
			}
		})
	}
	if s.decider.memory != nil {
		others.Go(func() {
			defer cancel()
			if s.takeover.MayApply(ctx) {
				remembered = s.decider.memory.Run(ctx)
			}
			if errors.Is(remembered, history.ErrLost) {
				s.witness.Note()
			}
		})
	}
	var err error
	if s.takeover.MayApply(ctx) {
		err = s.tables.Run(ctx)
	}
	s.tracer.stopped(err)
	cancel()
	others.Wait()
	if refused != nil {
		return refused
	}
	if reason == nil {
		reason, _ = errors.AsType[*model.Stop](err)
	}
	if reason != nil {
		return fmt.Errorf("service %s has stopped: %w", s.name, s.named(reason))
	}
	if stopped, is := errors.AsType[*applier.TransactionError](err); is && stopped.Fault.Class != applier.ClassConfiguration {
		err = fmt.Errorf("%w\nthis transaction stays in the log: change the apply function of %q or its table so that it succeeds, and start again", err, stopped.Kind)
	}
	if !errors.Is(remembered, waltz.ErrClosed) { // Close closes the log, too
		err = errors.Join(err, remembered)
	}
	return err
}

// Close closes a service at once, without waiting for decisions to end. After Run or Serve it does
// nothing.
func (s *Service) Close() error {
	s.closed.Store(true)
	return errors.Join(s.current().close(), s.Log().Close())
}

// close closes everything but the log.
func (s *instance) close() error {
	s.end()
	s.reporter.stop(nil)
	return errors.Join(s.decider.runner.Close(), s.reactions.close(), s.tables.Close())
}
