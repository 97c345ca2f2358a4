// Package service runs the ledger in one process. It connects the log and the view, and
// carries out the requests.
//
// Start with [New] and [Service.While]. Package api calls the methods in requests.go. The
// other files are for high load and for trouble. circuit.go refuses writes while the log can't be
// reached. retry.go tries again while the database has trouble.
package service

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/memory"
	"github.com/waltz-log/waltz/applier/metrics"
	"github.com/waltz-log/waltz/applier/serve"
	"github.com/waltz-log/waltz/examples/ledger/ledger"
	"github.com/waltz-log/waltz/examples/ledger/view"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// linger lets batches grow while nobody waits for the tables.
const linger = 10 * time.Millisecond

// Options of a Service. Log, Database and Logger are required.
type Options struct {
	LogOptions
	Database view.Database
	Runner   txcontext.Options     // limits and hooks of the transaction contexts
	Policy   applier.Policy        // for transactions that can't be applied
	Ignore   []string              // the kinds of other services, which the view may skip
	Metrics  prometheus.Registerer // gets the metrics of client, runner and applier; nil: no metrics
	// Changed is called when the state of one of the view's partitions changes. It may be nil.
	Changed func(applier.PartitionStatus)
}

// Service is the ledger in one process. All methods may be called concurrently.
type Service struct {
	Client *waltz.Client
	View   view.View
	// Transfers decides on accounts in memory. It has no circuit breaker, unlike
	// [Service.Transfer]. Imports use it.
	Transfers *ledger.Transfers[*memory.Reads[view.Snapshot]]
	// Relay finishes transfers to other partitions.
	Relay *ledger.Relay[view.Snapshot]
	// Draining is true when this instance should get no more requests.
	Draining atomic.Bool

	memory    *memory.View[view.Snapshot]
	runners   []io.Closer
	logger    *slog.Logger
	trouble   trouble // of the database
	circuit   circuit
	readiness serve.Readiness
}

// New connects to the log, creates or updates the tables, and opens the view. Nothing is
// applied until [Service.While] is called.
func New(ctx context.Context, o Options) (*Service, error) {
	s := &Service{logger: o.Logger}
	if err := s.open(ctx, o); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

func (s *Service) open(ctx context.Context, o Options) (err error) {
	if o.Metrics != nil {
		c := newCounts(o.Metrics)
		o.Hooks, o.Runner.Hooks = c.client(), c.runner()
	}
	o.Hooks = s.circuit.watch(o.Hooks)
	if s.Client, err = Dial(ctx, o.LogOptions); err != nil {
		return err
	}
	applying := applier.Options{Ignore: o.Ignore, Logger: o.Logger, Policy: o.Policy, Linger: linger}
	applying.Hooks.Changed = o.Changed
	if s.View, err = o.Database.Open(ctx, applier.FromClient(s.Client), applying); err != nil {
		return err
	}
	s.readiness.View = s.View
	if o.Metrics != nil {
		o.Metrics.MustRegister(metrics.New(s.View))
	}
	if s.memory, err = view.Remember(applier.FromClient(s.Client), s.View, memory.Options{Logger: o.Logger}); err != nil {
		return err
	}
	requests, err := txcontext.NewRunner(s.Client, s.memory, o.Runner)
	if err != nil {
		return err
	}
	s.runners = append(s.runners, requests)
	s.Transfers = ledger.NewTransfers(requests, func(r *memory.Reads[view.Snapshot]) ledger.Accounts { return view.NewAccounts(r) }, s.Client.PartitionFor)
	// The relay has its own runner. So its work does not count for the limits and the metrics
	// of requests. It needs more than accounts, so it decides on the tables.
	relayed, err := txcontext.NewRunner(s.Client, s.View, txcontext.Options{AttemptsMax: -1})
	if err != nil {
		return err
	}
	s.runners = append(s.runners, relayed)
	s.Relay = ledger.NewRelay(ledger.New(relayed, func(s view.Snapshot) ledger.Books { return view.NewBooks(s) }, s.Client.PartitionFor), s.View, o.Logger)
	return nil
}

// While runs work, and applies the log to the view until work returns. If relay is true, it
// also finishes transfers to other partitions. The first error ends everything.
func (s *Service) While(ctx context.Context, relay bool, work func(context.Context) error) error {
	return serve.While(ctx, work, s.Background(relay)...)
}

// Background returns the functions that [Service.While] runs beside its work.
func (s *Service) Background(relay bool) []func(context.Context) error {
	background := []func(context.Context) error{func(ctx context.Context) error {
		return wrap("apply the log to the view", s.View.Run(ctx))
	}, func(ctx context.Context) error {
		return wrap("keep accounts in memory", s.memory.Run(ctx))
	}}
	if relay {
		background = append(background, func(ctx context.Context) error {
			return wrap("relay transfers", s.Relay.Run(ctx, s.Client.Partitions()))
		})
	}
	return background
}

func wrap(what string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s: %w", what, err)
}

// CatchUp waits until the view shows everything that is in the log now.
func (s *Service) CatchUp(ctx context.Context) error {
	marks, err := Marks(ctx, s.Client)
	if err != nil {
		return err
	}
	for p, mark := range marks {
		if mark == waltz.None {
			continue
		}
		if err := s.Retry(ctx, func() error { return s.View.WaitFor(ctx, waltz.Partition(p), mark) }); err != nil {
			return err
		}
	}
	return nil
}

// Marks returns the high-water mark of each partition of the log.
func Marks(ctx context.Context, log *waltz.Client) (marks []waltz.ID, err error) {
	for p := range waltz.Partition(log.Partitions()) {
		mark, err := log.HighWaterMark(ctx, p)
		if err != nil {
			return nil, fmt.Errorf("read the log's high-water mark of partition %d: %w", p, err)
		}
		marks = append(marks, mark)
	}
	return marks, nil
}

// Close closes everything that [New] has opened.
func (s *Service) Close() error {
	var errs []error
	for _, r := range s.runners {
		errs = append(errs, r.Close())
	}
	if s.View != nil {
		errs = append(errs, s.View.Close())
	}
	if s.Client != nil {
		errs = append(errs, s.Client.Close())
	}
	return errors.Join(errs...)
}
