package service

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/memory"
	"github.com/waltz-log/waltz/applier/service/internal/inflight"
	"github.com/waltz-log/waltz/internal/sqltable"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// Service is an open service. All methods may be called concurrently.
type Service struct{ *instance } // a pointer, so that the type stays comparable

type instance struct {
	name       string
	signature  signature
	events     *events
	logger     *slog.Logger
	now        func() time.Time
	requestMax time.Duration
	tracer     *tracer // nil: none

	log        *waltz.Client
	partitions int
	locksMax   int  // of a transaction
	declared   bool // Open has told the log the names of the kinds

	view       view
	dialect    sqltable.Dialect
	record     record
	checks     checks
	recent     recent
	written    writtenRows
	rebuilding atomic.Bool // see rebuilt

	memory    *memory.View[View]    // nil if decisions read the tables
	inFlight  []*inflight.Partition // nil in the same case
	decisions txcontext.View[state]
	runner    *txcontext.Runner[state]

	reactions  *reactions
	keepErrors bool // the database has the table for their errors

	stopped     chan *stop      // gets the first transaction that the instance does not understand
	life        context.Context // ends when the instance follows the log no more
	end         context.CancelFunc
	omitted     sync.Map     // of omission, that may be left out
	omissions   atomic.Int32 // their number
	stopOnce    sync.Once
	counters    counters
	warned      sync.Map // of warning
	toldLeftOut sync.Once
}

// Open opens the log and the database, checks that the program fits the tables, creates those that are missing, and
// tells the log the names of the kinds. It does not apply or serve anything yet: call [Service.Serve] or [Service.Run]
// for that. Decisions wait until one of them was called.
func Open(ctx context.Context, o Options, all ...Event) (*Service, error) {
	o, err := o.filled()
	if err != nil {
		return nil, err
	}
	s := &Service{&instance{
		name: o.Name, signature: signature{serviceLock.Text(o.Name), versionLock.Int(int64(o.Version))},
		logger: o.Logger.With("service", o.Name), now: o.Now, requestMax: o.RequestMax, stopped: make(chan *stop, 1),
	}}
	s.life, s.end = context.WithCancel(context.Background())
	if s.events, err = newEvents(all); err != nil {
		return nil, fmt.Errorf("open service %s: %w", o.Name, err)
	}
	if s.log, err = waltz.Dial(ctx, o.Log, waltz.Options{Schemes: o.Schemes, Logger: o.Logger}); err != nil {
		return nil, err
	}
	s.partitions, s.locksMax = s.log.Partitions(), cmp.Or(s.log.Limits().LocksMax, math.MaxInt)
	s.tracer = newTracer(&o, s.partitions)
	if err := s.openTables(ctx, &o); err != nil {
		return nil, errors.Join(fmt.Errorf("open service %s: %w", o.Name, err), s.log.Close())
	}
	if err := s.openDecisions(ctx, &o); err != nil {
		return nil, errors.Join(err, s.view.Close(), s.log.Close())
	}
	declaring, cancel := context.WithTimeout(ctx, declareWait)
	defer cancel()
	s.declared = s.declare(declaring)
	return s, nil
}

func (s *Service) openTables(ctx context.Context, o *Options) (err error) {
	database := o.Database
	if o.Version > 1 && !o.OwnDatabase {
		var place string
		if database, place, err = database.beside(ctx, fmt.Sprint("_v", o.Version)); err != nil {
			return fmt.Errorf("make room for version %d beside the database: %w; or give it a Database of its own, and set OwnDatabase", o.Version, err)
		}
		s.logger.Info("the tables of this version are beside the database", "version", o.Version, "in", place)
	}
	s.dialect, s.record.program = dialects[database.dialect()], s.events.program(o.Version, s.partitions, o.Tables)
	if s.view, err = database.open(ctx, s, s.tracer.watching(o.applier())); err != nil {
		return err
	}
	if err := s.deploy(ctx, database, o.Tables); err != nil {
		return errors.Join(err, s.view.Close())
	}
	if err := s.openChecks(ctx, database, o); err != nil {
		return errors.Join(err, s.view.Close())
	}
	return nil
}

func (s *Service) openDecisions(ctx context.Context, o *Options) (err error) {
	s.decisions = fromTables{s.view}
	runs := txcontext.Options{Logger: o.Logger}
	if o.MemoryMax >= 0 {
		bytes := cmp.Or(o.MemoryMax, memoryMax)
		if len(s.events.tables) > 0 {
			s.written = writtenRows{make([]atomic.Pointer[written], s.partitions), bytes / writtenShare / 2 / s.usedPartitions()}
			bytes -= bytes / writtenShare
		}
		s.memory, err = memory.New(applier.FromClient(s.log), s.view, memory.Options{Changes: s.remember, Kinds: s.events.names(), BytesMax: bytes, Busy: s.usedPartitions(), Logger: s.logger})
		if err != nil {
			return err
		}
		s.decisions = fromMemory{s.memory}
		for p := range waltz.Partition(s.partitions) {
			s.inFlight = append(s.inFlight, inflight.New(s.log, p, s.memory.WaitFor))
		}
		// Decisions take turns, so a pause after a conflict would only let other instances overtake them. It begins to
		// matter after some twenty conflicts.
		runs.BackoffMin = time.Nanosecond
	}
	if s.runner, err = txcontext.NewRunner(s.log, s.decisions, runs); err != nil {
		return err
	}
	return s.openReactions(ctx, o, runs)
}

// usedPartitions returns how many partitions have rows or entities of the service. They are the first ones.
func (s *Service) usedPartitions() int {
	if s.events.spread {
		return s.partitions
	}
	return 1
}

// Log returns the client of the log, for example to subscribe to it.
func (s *Service) Log() *waltz.Client { return s.log }

// Name returns the name of the service.
func (s *Service) Name() string { return s.name }

// Status returns how far the tables are, for each partition. With Name and Status, a Service can be
// given to metrics.New of package applier/metrics.
func (s *Service) Status() []applier.PartitionStatus { return s.view.Status() }

// warning identifies a warning that is logged once.
type warning struct{ what, about string }

func (s *Service) warnOnce(w warning, text string, args ...any) {
	if _, was := s.warned.Load(w); !was {
		s.warned.Store(w, true)
		s.logger.Warn(text, args...)
	}
}
