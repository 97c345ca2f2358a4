package service

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/memory"
	"github.com/waltz-log/waltz/internal/options"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// Options of a service. Name, Log and Database are required.
type Options struct {
	// Name is the name of the service, of up to 64 letters, digits, '.', '_' and '-'. All
	// instances have the same. Two services can use one database if their names differ.
	Name string
	// Log is the address of the log, such as waltz://host:port.
	Log string
	// Schemes are further forms of addresses for Log. With embedded.Scheme, the address
	// file:///folder keeps the log in this process.
	Schemes []waltz.Scheme
	// Database is the database for the tables. The function At of package applier/sqlite,
	// applier/postgres or applier/mysql returns one.
	Database Database
	// Tables are the statements that create the tables, one statement in each string. Each is
	// executed once. To change the tables later, add statements at the end. An application that
	// has its own migrations runs them before Open, and leaves Tables empty.
	//
	// On MySQL and MariaDB, write CREATE TABLE IF NOT EXISTS, because a statement may be executed again
	// if the process was killed right after it. Give text keys the collation utf8mb4_bin. Otherwise
	// "a1" and "A1" are two entities with one row.
	Tables []string
	// Policy says what happens if a transaction can't be applied because of its data. Default
	// applier.PolicyStop. With applier.PolicyQuarantineKey, all others go on. Only transactions that
	// change the same entities wait, and decisions on these entities are refused, until the transaction
	// is applied or discarded.
	Policy applier.Policy
	// RequestMax limits the time for an HTTP request. After that, the request's context ends, and
	// [Service.Answer] tells the caller what is known. Default 10s.
	RequestMax time.Duration
	// MemoryMax limits the memory for what decisions have read, in bytes. A value that is in memory is as
	// exact as one in the tables, and is there at once. Default 256 MiB. With -1, decisions always
	// read the tables. Then a transaction that can't be applied refuses all decisions of its partition,
	// whatever Policy is.
	MemoryMax int
	// Logger gets what an operator should know. Default: slog.Default().
	Logger *slog.Logger
}

// Service is an open service. All methods may be called concurrently.
type Service struct {
	log    *waltz.Client
	view   view
	memory *memory.View[View] // nil if decisions read the tables
	runner *txcontext.Runner[state]
	events *events
	logger *slog.Logger

	requestMax time.Duration
	declared   bool // Open has told the log the names of the kinds
}

// Open opens the log and the database, creates the tables, and tells the log the names of the kinds.
// It does not apply or serve anything yet: call [Service.Serve] or [Service.Run] for that. Decisions
// wait until one of them was called.
func Open(ctx context.Context, o Options, all ...Event) (_ *Service, err error) {
	if o.Logger == nil {
		o.Logger = slog.Default()
	}
	var m options.Mistakes
	options.AtLeast(&m, "RequestMax", &o.RequestMax, 10*time.Second, time.Millisecond)
	m.Want(o.Database != nil, "Database is missing: use sqlite.At, postgres.At or mysql.At")
	if err := m.Err("open service " + o.Name); err != nil {
		return nil, err
	}
	s := &Service{logger: o.Logger.With("service", o.Name), requestMax: o.RequestMax}
	if s.events, err = newEvents(all); err != nil {
		return nil, fmt.Errorf("open service %s: %w", o.Name, err)
	}
	if s.log, err = waltz.Dial(ctx, o.Log, waltz.Options{Schemes: o.Schemes, Logger: o.Logger}); err != nil {
		return nil, err
	}
	if err := createTables(ctx, o.Database, o.Name, o.Tables, s.events); err != nil {
		return nil, errors.Join(fmt.Errorf("open service %s: %w", o.Name, err), s.log.Close())
	}
	log := applier.FromClient(s.log)
	if len(o.Tables) > 0 { // otherwise the database does not have the kinds
		log = &guardedLog{Log: log, s: s, query: kindsQuery(o.Database.dialect())}
	}
	s.view, err = o.Database.open(ctx, log, applier.Options{Name: o.Name, Policy: o.Policy, Logger: o.Logger}, s.events)
	if err != nil {
		return nil, errors.Join(err, s.log.Close())
	}
	decisions := txcontext.View[state](fromTables{s.view})
	if o.MemoryMax >= 0 {
		kinds := s.events.names()
		s.memory, err = memory.New(log, s.view, memory.Options{
			Changes: s.events.remember, Headers: slices.Collect(maps.Keys(kinds)), Kinds: kinds, BytesMax: o.MemoryMax, Logger: s.logger,
		})
		decisions = fromMemory{s.memory}
	}
	if err == nil {
		s.runner, err = txcontext.NewRunner(s.log, decisions, txcontext.Options{Logger: o.Logger})
	}
	if err != nil {
		return nil, errors.Join(err, s.view.Close(), s.log.Close())
	}
	declaring, cancel := context.WithTimeout(ctx, declareWait)
	defer cancel()
	s.declared = s.declare(declaring)
	return s, nil
}

// Log returns the client of the log, for example to subscribe to it.
func (s *Service) Log() *waltz.Client { return s.log }

// Name returns the name of the service.
func (s *Service) Name() string { return s.view.Name() }

// Status returns how far the tables are, for each partition. With Name and Status, a Service can be
// given to metrics.New of package applier/metrics.
func (s *Service) Status() []applier.PartitionStatus { return s.view.Status() }

// CatchUp waits until the tables have the effects of everything that was committed before the call.
// Use it before you read them with other tools.
func (s *Service) CatchUp(ctx context.Context) error {
	for p := range waltz.Partition(s.log.Partitions()) {
		if err := s.catchUp(ctx, p); err != nil {
			return err
		}
	}
	return nil
}

func (s *Service) catchUp(ctx context.Context, p waltz.Partition) error {
	end, err := s.log.HighWaterMark(ctx, p)
	if err != nil || end == waltz.None {
		return err
	}
	return s.view.WaitFor(ctx, p, end)
}

// Read calls read with the tables as they are now. They have the effects of everything that was
// committed before the call. Don't decide on what you read here: use [Service.Decide].
func (s *Service) Read(ctx context.Context, read func(ctx context.Context, view View) error) error {
	if err := s.CatchUp(ctx); err != nil {
		return err
	}
	return s.view.Snapshot(ctx, 0, "", func(ctx context.Context, v View, _ txcontext.State) error { return read(ctx, v) })
}

// Run applies committed transactions to the tables until ctx ends. Then it finishes the decisions
// that have begun, closes the service and returns nil. If a transaction can't be applied, Run
// returns the reason. If a newer version of the service has taken over, it returns [ErrOutdated].
func (s *Service) Run(ctx context.Context) error {
	return s.run(ctx, func(ctx context.Context) error {
		<-ctx.Done()
		return nil
	})
}

// Serve does the same as [Service.Run], and serves HTTP at an address like 127.0.0.1:8080. When ctx
// ends, it first answers the requests that it has accepted. If handler is nil, it serves
// http.DefaultServeMux.
func (s *Service) Serve(ctx context.Context, address string, handler http.Handler) error {
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return errors.Join(fmt.Errorf("serve HTTP: %w", err), s.Close())
	}
	return s.run(ctx, func(ctx context.Context) error {
		server := &http.Server{Handler: s.limited(handler), ReadHeaderTimeout: s.requestMax}
		served := make(chan error, 1)
		go func() { served <- server.Serve(listener) }()
		s.logger.Info("serving HTTP", "address", "http://"+listener.Addr().String())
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

// limited returns a handler whose requests end after RequestMax.
func (s *Service) limited(handler http.Handler) http.Handler {
	if handler == nil {
		handler = http.DefaultServeMux
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), s.requestMax)
		defer cancel()
		handler.ServeHTTP(w, r.WithContext(ctx))
	})
}

// drainMax is how long requests and decisions that have begun may take after the context has ended.
const drainMax = 10 * time.Second

// run applies the log while work runs. work ends when its context does. That is when ctx ends or
// when the view stops.
func (s *Service) run(ctx context.Context, work func(context.Context) error) error {
	working, stopWork := context.WithCancel(ctx)
	defer stopWork()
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
	err := work(working)
	drain, cancel := context.WithTimeout(applying, drainMax)
	defer cancel()
	err = errors.Join(err, s.runner.Shutdown(drain))
	stopApplying()
	return errors.Join(err, <-applied, s.Close())
}

// follow brings committed transactions into the tables and into the memory.
func (s *Service) follow(ctx context.Context) error {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	remembered := make(chan error, 1)
	go func() {
		defer stop()
		if s.memory == nil {
			<-ctx.Done()
			remembered <- nil
			return
		}
		remembered <- s.memory.Run(ctx)
	}()
	err := s.view.Run(ctx)
	stop()
	if stopped, is := errors.AsType[*applier.TransactionError](err); is {
		err = fmt.Errorf("%w\nthis transaction stays in the log: change the apply function of %q or its table so that it succeeds, and start again", err, stopped.Kind)
	}
	if failed := <-remembered; !errors.Is(failed, waltz.ErrClosed) { // Close closes the log, too
		err = errors.Join(err, failed)
	}
	return err
}

// Close closes a service at once, without waiting for decisions to end. After Run or Serve it does
// nothing.
func (s *Service) Close() error {
	return errors.Join(s.runner.Close(), s.view.Close(), s.log.Close())
}
