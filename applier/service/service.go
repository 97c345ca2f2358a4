package service

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/service/internal/applying/archived"
	"github.com/waltz-log/waltz/applier/service/internal/applying/project"
	"github.com/waltz-log/waltz/applier/service/internal/deciding/freshness"
	"github.com/waltz-log/waltz/applier/service/internal/deciding/patterns"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/rules"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/deploy"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/samples"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/takeover"
	"github.com/waltz-log/waltz/applier/service/internal/running/loss"
	"github.com/waltz-log/waltz/applier/service/internal/running/warnings"
	"github.com/waltz-log/waltz/internal/base/partset"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/servicestate/copies"
	"github.com/waltz-log/waltz/internal/servicestate/fence"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/waltz"
)

// Service is an open service. All methods may be called concurrently.
type Service struct{ *supervisor } // a pointer, so that the type stays comparable

// instance holds the parts of a service. Each part knows only those above it.
type instance struct {
	*environment
	checks    *startChecks
	decoder   *project.Decoder
	tables    *tables
	takeover  *takeover.Controller
	decider   *decider
	reactions *reactions // nil: none
	handlers  *handlerChecks

	end      context.CancelFunc // ends life
	declared bool               // Open has told the log the names of the kinds
	whole    bool               // Open has learnt that the log discards nothing
}

// environment is what all parts of a service share. Nothing changes it after Open.
type environment struct {
	name        string
	rules       rules.Rules
	program     *model.Program
	signature   model.Signature
	log         *waltz.Client
	logMayLose  bool // it is in a database, whose failover may lose its tail
	partitioner model.Partitioner
	set         partset.Set // the partitions that the database has
	opened      time.Time
	ends        []freshness.Partition // where each partition of the log has ended lately
	archived    *archived.Waits       // nil in a sandbox
	copier      *archived.Copier      // nil in a sandbox
	witness     *loss.Witness         // nil in a sandbox
	patterns    *patterns.Registry
	reporter    reporter

	logger     *warnings.Log
	tracer     *tracer // nil: none
	now        func() time.Time
	requestMax time.Duration
	life       context.Context // ends when the instance no longer follows the log
}

// usedPartitions returns how many partitions have rows or entities of the service. They are the first ones
// of the set.
func (e *environment) usedPartitions() int {
	if e.program.Spread {
		return len(e.partitions())
	}
	return 1
}

// Open opens the log and the database, checks that the program fits the tables, creates the missing tables, and
// tells the log the names of the kinds. It does not apply or serve anything yet: call [Service.Serve] or [Service.Run]
// for that. Decisions wait until one of them was called.
func Open(ctx context.Context, o Options, all ...Event) (*Service, error) {
	c, err := newCandidate(ctx, o, all, nil)
	if err != nil {
		return nil, err
	}
	in, err := openInstance(ctx, c, loss.New(c.log))
	if err != nil {
		return nil, errors.Join(err, c.log.Close())
	}
	s := &Service{&supervisor{options: o, events: slices.Clone(all)}}
	s.draining, s.drain = context.WithCancel(context.Background())
	s.present.Store(in)
	return s, nil
}

func openInstance(ctx context.Context, c candidate, witness *loss.Witness) (_ *instance, err error) {
	s := &instance{environment: c.environment, checks: &startChecks{candidate: c}, handlers: new(handlerChecks)}
	s.witness = witness
	if s.whole, err = checkWholeLogSoon(ctx, s.log); err != nil {
		return nil, fmt.Errorf("open service %s: %w", s.name, err)
	}
	ctx = retry.WithBoard(ctx, &s.reporter.board)
	s.life, s.end = context.WithCancel(retry.WithBoard(context.Background(), &s.reporter.board))
	untie := context.AfterFunc(ctx, s.end)
	err = s.openParts(ctx, c.options, c.reactions)
	if !untie() && err == nil {
		return nil, errors.Join(context.Cause(ctx), s.close())
	}
	if err != nil {
		s.end()
		s.reporter.stop(err)
		return nil, err
	}
	declaring, cancel := context.WithTimeout(ctx, declareWait)
	defer cancel()
	s.declared = s.declare(declaring)
	return s, nil
}

// programError is a mistake in the options or the declarations. No database is needed to find it.
type programError struct{ error }

func (e programError) Unwrap() error { return e.error }

// newCandidate checks the options and the declarations, and connects to the log if log is nil. The
// caller closes the log.
func newCandidate(ctx context.Context, o Options, all []Event, log *waltz.Client) (candidate, error) {
	o, err := o.filled()
	if err != nil {
		return candidate{}, programError{err}
	}
	program, reactions, err := newProgram(all)
	if err == nil {
		err = program.CheckRules(o.Fence)
	}
	if err != nil {
		return candidate{}, fmt.Errorf("open service %s: %w", o.Name, programError{err})
	}
	if log == nil {
		log, err = waltz.Dial(ctx, o.Log, waltz.Options{Schemes: o.Schemes, Logger: o.Logger})
		if err != nil {
			return candidate{}, err
		}
	}
	e := &environment{
		name: o.Name, rules: o.rules, program: program, signature: model.NewSignature(o.Name, o.Version),
		log: log, partitioner: model.Partitioner{Count: log.Partitions(), ForKey: log.PartitionFor},
		opened: time.Now(), ends: make([]freshness.Partition, log.Partitions()),
		logger: warnings.New(o.Logger.With("service", o.Name)), tracer: newTracer(&o, log.Partitions()),
		now: o.Now, requestMax: o.RequestMax,
	}
	e.logMayLose = strings.HasPrefix(o.Log, "postgres")
	e.patterns = &patterns.Registry{Service: o.Name}
	e.copier = archived.NewCopier(o.Name, log, e.logger)
	e.archived = archived.New(log, e.logger.Logger)
	if e.set, err = partset.New(o.Partitions, log.Partitions()); err != nil {
		return candidate{}, errors.Join(fmt.Errorf("open service %s: %w", o.Name, programError{err}), log.Close())
	}
	metadata := deploy.New(deploy.Options{
		Service: o.Name, Rules: o.rules, Version: o.Version, Fence: o.Fence, Partitions: log.Partitions(), Set: e.set, Program: program, Statements: o.Tables,
		Build: samples.ThisBuild(), Reactions: len(reactions) > 0, Dialect: o.Database.dialect(), Logger: e.logger.Logger,
		ReactionNames: xslices.Map(reactions, func(r *reaction) string { return r.name }),
	})
	return candidate{environment: e, options: &o, reactions: reactions, metadata: metadata}, nil
}

// newDecoder returns a decoder. observe returns the terms under which a transaction was committed.
func (e *environment) newDecoder(o *Options, observe func(*waltz.Committed) (*fence.Terms, error)) *project.Decoder {
	return project.NewDecoder(project.DecoderOptions{
		Program: e.program, Signature: e.signature, Partitioner: e.partitioner, Recent: new(model.Recent), Logger: e.logger,
		Terms: newTerms(o, e.program), BlockUnknownKinds: o.BlockUnknownKinds, KindName: e.kindName,
		ManyUnknown: e.rules.BlockUnknownKinds, Observe: observe,
	})
}

// Migrate creates and changes the tables as [Open] does, and returns. It applies nothing, and takes over
// neither the fence nor the fixed names. Call it as the owner of the tables, if the service's own user may not
// create them.
func Migrate(ctx context.Context, o Options, all ...Event) error {
	o.migrating = true
	s, err := Open(ctx, o, all...)
	if err != nil {
		return err
	}
	return errors.Join(s.current().tables.reports.fill(ctx), s.Close())
}

func (s *instance) openParts(ctx context.Context, o *Options, reactions []*reaction) (err error) {
	records := func(state viewstate.Store) fence.Fetcher {
		reader := copies.In(state, o.Name, s.log)
		reader.Rest = s.archived.To("read the records of its fence and of expiring keys")
		return reader
	}
	fences := takeover.NewFences(o.Name, newTerms(o, s.program), records, s.partitioner.Count)
	fences.Limit(s.set)
	fences.Lost = s.witness.Err
	s.decoder = s.newDecoder(o, func(c *waltz.Committed) (*fence.Terms, error) {
		s.ends[c.Partition].Note(c.ID, c.Time)
		s.patterns.Observe(c.Key)
		s.copier.Observe(c)
		return fences.Observe(s.life, c)
	})
	s.tables, err = openTables(ctx, s.environment, o, s.decoder, fences, s.checks)
	if err != nil {
		return fmt.Errorf("open service %s: %w", o.Name, err)
	}
	var readToEnd func(context.Context) error
	if s.tables.metadata.Deferred() {
		readToEnd = func(ctx context.Context) error { return fences.ReadToEnd(ctx, s.log) }
	}
	s.takeover = takeover.New(takeover.Options{
		Fences: fences, Log: s.log, Tables: s.tables, Logger: s.logger.Logger, Life: s.life, Building: s.tables.metadata.Building(),
		CatchUpFirst: s.tables.empty && s.partitioner.Count > 1 || o.Version > 1 || len(s.program.Tables) > 0,
		Checks:       takeoverChecks(s), Stop: s.decoder.Stop, ReadToEnd: readToEnd,
	})
	s.tables.indexes.MayTakeOver = s.takeover.MayTakeOver
	s.decider, err = newDecider(s.environment, o, s.decoder, s.tables, s.takeover)
	if err == nil {
		s.reactions, err = openReactions(ctx, s.decider, o, reactions)
	}
	if err != nil {
		return errors.Join(err, s.tables.Close())
	}
	s.decider.started = s.reactions.started
	s.pauseReactions(s.takeover.Raises() || s.tables.metadata.Deferred())
	return nil
}

func (s *instance) pauseReactions(paused bool) {
	if s.reactions != nil {
		s.reactions.SetPaused(paused)
	}
}

// Log returns the client of the log, for example to subscribe to it.
func (s *Service) Log() *waltz.Client { return s.current().log }

// Name returns the name of the service.
func (s *Service) Name() string { return s.current().name }

// Status returns how far the tables are, for each of their partitions. With Name and Status, a Service can be
// given to metrics.New of package applier/metrics.
func (s *Service) Status() []applier.PartitionStatus { return s.current().tables.Status() }
