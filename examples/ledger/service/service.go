// Package service connects a ledger to the log and the database that two addresses name.
package service

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/metrics"
	"github.com/waltz-log/waltz/applier/postgres"
	"github.com/waltz-log/waltz/applier/serve"
	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/examples/ledger/ledger"
	"github.com/waltz-log/waltz/examples/ledger/relay"
	"github.com/waltz-log/waltz/metadata/zk"
	"github.com/waltz-log/waltz/pglog"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// ViewName is the name under which the database has the ledger's high-water marks.
const ViewName = "ledger"

// Options of a service. Log, Database and Logger are required.
type Options struct {
	Log        string // postgres://…, waltz://…, zk://… or file:///…
	Partitions int    // that the log must have; 0: any number, and 1 for a new log
	MustExist  bool   // don't create a log
	Database   Database
	Logger     *slog.Logger

	Client waltz.Options // by default with the schemes of all those addresses
	View   applier.Options
	Runner txcontext.Options
}

// Service is the ledger in one process. Its methods may be called concurrently.
type Service struct {
	*ledger.Ledger
	Applier interface {
		metrics.View
		Run(ctx context.Context) error
		EachKey(ctx context.Context, p waltz.Partition, each func(key string)) error
		Close() error
	}
	// Fault returns what the database says about an error.
	Fault func(error) (applier.Fault, bool)

	logger *slog.Logger
}

// Open connects to the log, creates or updates the tables, and opens the view.
func Open(ctx context.Context, o Options) (s *Service, err error) {
	o.View.Name, o.View.Logger, o.Runner.Logger = ViewName, o.Logger, o.Logger
	log, err := Dial(ctx, o)
	if err != nil {
		return nil, err
	}
	if err = o.Database.Migrate(ctx); err == nil {
		s, err = o.Database.open(ctx, log, o)
	}
	if err != nil {
		return nil, errors.Join(err, log.Close())
	}
	return s, nil
}

// Dial connects to the log. A log in a folder or in PostgreSQL runs inside this process.
func Dial(ctx context.Context, o Options) (*waltz.Client, error) {
	inFolder := embedded.Options{Logger: o.Logger}
	inDatabase := pglog.Options{Existing: o.MustExist, Guest: o.MustExist, Logger: o.Logger}
	if o.MustExist {
		inFolder.Mode = embedded.OpenExisting
	}
	o.Client.Logger = o.Logger
	if o.Client.Schemes == nil {
		o.Client.Schemes = []waltz.Scheme{embedded.NewScheme(inFolder), pglog.NewScheme(inDatabase), zk.Scheme, zk.TLSScheme(o.Log)}
	}

	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	log, err := waltz.Dial(ctx, withPartitions(o.Log, o.Partitions), o.Client)
	if err != nil {
		return nil, fmt.Errorf("--log: %w", err)
	}
	if has := log.Partitions(); o.Partitions > 0 && has != o.Partitions {
		err := fmt.Errorf("the log's number of partitions is %d, and can't become %d: leave out --partitions, or use another log", has, o.Partitions)
		return nil, errors.Join(err, log.Close())
	}
	return log, nil
}

// withPartitions adds the number of partitions to the address of a log that Dial can create.
func withPartitions(address string, n int) string {
	if n == 0 || !strings.HasPrefix(address, "file:") && !postgres.IsURL(address) {
		return address
	}
	if strings.Contains(address, "?") {
		return fmt.Sprint(address, "&partitions=", n)
	}
	return fmt.Sprint(address, "?partitions=", n)
}

// Background returns the functions that must run while the service is in use.
func (s *Service) Background() []func(context.Context) error {
	all := []func(context.Context) error{s.Applier.Run}
	if s.Log.Partitions() > 1 {
		all = append(all, func(ctx context.Context) error { return relay.Run(ctx, s.Ledger, s.logger) })
	}
	return all
}

// While runs the background until work returns. Then it closes the service.
func (s *Service) While(ctx context.Context, work func(context.Context) error) error {
	return errors.Join(serve.While(ctx, work, s.Background()...), s.Close())
}

// CatchUp waits until the tables show all that the log has now.
func (s *Service) CatchUp(ctx context.Context) error {
	for p := range waltz.Partition(s.Log.Partitions()) {
		end, err := s.Log.HighWaterMark(ctx, p)
		if err != nil {
			return err
		}
		if err := s.View.WaitFor(ctx, p, end); err != nil {
			return err
		}
	}
	return nil
}

// Close closes the runner, the view and the log.
func (s *Service) Close() error {
	return errors.Join(s.Runner.Close(), s.Applier.Close(), s.Log.Close())
}
