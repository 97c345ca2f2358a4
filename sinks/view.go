package sinks

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/mysql"
	"github.com/waltz-log/waltz/applier/postgres"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/internal/base/partset"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/sinks/internal/maintain"
	"github.com/waltz-log/waltz/sinks/internal/tables"
	"github.com/waltz-log/waltz/waltz"
)

// View is a sink whose tables exist, ready to apply the log. An [applier.Applier] is one.
type View interface {
	// Run applies transactions until ctx ends. See [applier.Applier.Run].
	Run(ctx context.Context) error
	// Status returns the state of each partition.
	Status() []applier.PartitionStatus
	// WaitFor waits until the tables show a transaction.
	WaitFor(ctx context.Context, p waltz.Partition, id waltz.ID) error
	Close() error
}

// Open creates the sink's tables, unless they exist, and returns a view that keeps them up to
// date. The sink's file decides about the name, the version, the policy and the limits of
// batches; o has the rest. It returns when readers see the file's SQL views, so it waits for the
// fill of a new materialized one.
func (s *Sink) Open(ctx context.Context, client *waltz.Client, o applier.Options) (View, error) {
	return s.OpenLog(ctx, applier.FromClient(client), o)
}

// OpenLog is like Open, for any log.
func (s *Sink) OpenLog(ctx context.Context, log applier.Log, o applier.Options) (View, error) {
	return s.openLog(ctx, log, o)
}

// retryView is a [View] that can also apply its dead letters, whether it runs or not.
type retryView interface {
	View
	Retry(ctx context.Context, p waltz.Partition, first, last waltz.ID) (applier.Retried, error)
}

func (s *Sink) openLog(ctx context.Context, log applier.Log, o applier.Options) (retryView, error) {
	if err := s.needsBinding("so its tables change while it runs: call Sink.Run"); err != nil {
		return nil, err
	}
	d, err := dialectOf(s.options.DB)
	if err != nil {
		return nil, err
	}
	s, err = s.running(ctx)
	if err != nil {
		return nil, err
	}
	w := s.waiter(o.Logger)
	m := s.maintainer(d, log, w)
	v, err := s.open(ctx, log, o, func() error {
		return s.inRegistry(func(r *tables.Registry) error {
			return w.retry(ctx, func() error { return m.Publish(ctx, r) })
		})
	})
	if err != nil || !s.materializes() {
		return v, err
	}
	return &maintained{v, s, m}, nil
}

// maintained is the view of a sink whose materialized views need work beside the batches.
type maintained struct {
	retryView
	sink       *Sink
	maintainer *maintain.Maintainer
}

// Run implements [View].
func (v *maintained) Run(ctx context.Context) error {
	return v.sink.inRegistry(func(r *tables.Registry) error { return v.maintainer.Run(ctx, r, v.retryView) })
}

// open creates the tables, calls publish for their SQL views, and returns the view.
func (s *Sink) open(ctx context.Context, log applier.Log, o applier.Options, publish func() error) (retryView, error) {
	if err := s.fill(&o); err != nil {
		return nil, err
	}
	d, err := dialectOf(s.options.DB)
	if err != nil {
		return nil, err
	}
	set, err := partset.New(o.Partitions, log.Partitions())
	if err != nil {
		return nil, fmt.Errorf("sink %s: %w", s.Name(), err)
	}
	l := s.layout(d, log.Partitions())
	start, err := s.install(ctx, l, log, set)
	if err != nil {
		return nil, err
	}
	v, err := s.applierFor(ctx, log, o, l, start) // first, because a materialized view is filled while the marks are locked
	if err != nil {
		return nil, err
	}
	if err := publish(); err != nil {
		return nil, errors.Join(err, v.Close())
	}
	return v, nil
}

// applierFor opens the applier of the tables. A new one begins at the marks in start.
func (s *Sink) applierFor(ctx context.Context, log applier.Log, o applier.Options, l tables.Layout, start []int64) (retryView, error) {
	names := s.kindNames(ctx, log)
	s.rules.WarnTo(func(text string) { s.logger(o.Logger).Warn(text, "sink", s.Name()) })
	switch l.Dialect {
	case sqldialect.SQLite:
		v, err := sqlite.OpenLog(ctx, log, s.options.DB, o, handler(s.rules, s.options.Meter, l.ApplySQLite).NamedBy(names))
		return began(ctx, v, err, start)
	case sqldialect.PostgreSQL:
		v, err := postgres.OpenLog(ctx, log, s.options.DB, o, handler(s.rules, s.options.Meter, l.ApplyPostgreSQL).NamedBy(names))
		return began(ctx, v, err, start)
	}
	v, err := mysql.OpenLog(ctx, log, s.options.DB, o, handler(s.rules, s.options.Meter, l.ApplyMySQL).NamedBy(names))
	return began(ctx, v, err, start)
}

// external reports whether the user creates the tables.
func (s *Sink) external() bool { return s.file.Target.Tables.Value == "external" }

func (s *Sink) layout(d sqldialect.Dialect, partitions int) tables.Layout {
	return tables.Layout{
		Sink: s.rules, Dialect: d, Partitions: partitions, External: s.external(), Untried: s.foreignSQL, Meter: s.options.Meter, Folds: s.folds,
		Plans: s.plans, Keeper: s.keeper, Reached: s.reached, Automatic: s.Captured(),
	}
}

// fill sets the options that the file decides.
func (s *Sink) fill(o *applier.Options) error {
	f := &s.file
	o.Name, o.Version, o.NoKeys = s.rules.Name, s.rules.Version, true
	o.Policy = map[string]applier.Policy{
		"dead_letter": applier.PolicyDeadLetter, "quarantine_key": applier.PolicyQuarantineKey, "skip": applier.PolicySkip,
	}[f.Errors.Data.Value]
	if s.options.Partitions != nil {
		o.Partitions = s.options.Partitions
	}
	o.IKnowThisLosesData = f.Errors.Loss.Value
	if f.Errors.DeadMax.Given {
		o.DeadMax = int(f.Errors.DeadMax.Value)
	}
	if f.HA.Value == "lease" {
		o.Mode = applier.ModeLease
	}
	if f.Batch.Transactions.Given {
		o.BatchTransactionsMax = int(f.Batch.Transactions.Value)
	}
	if f.Batch.Bytes.Value != "" {
		n, err := parseBytes(f.Batch.Bytes.Value)
		if err != nil {
			return err
		}
		o.BatchBytesMax = n
	}
	return nil
}

// parseBytes reads a size such as 8MiB.
func parseBytes(text string) (int, error) {
	number, shift := text, 0
	for i, unit := range []string{"KiB", "MiB", "GiB"} {
		if n, has := strings.CutSuffix(text, unit); has {
			number, shift = strings.TrimSpace(n), 10*(i+1)
		}
	}
	n, err := strconv.Atoi(number)
	if err != nil || n < 1 {
		return 0, fmt.Errorf("%q is not a size such as 512KiB or 8MiB", text)
	}
	return n << shift, nil
}

// install creates the tables, and returns the high-water marks from which the sink began.
func (s *Sink) install(ctx context.Context, l tables.Layout, log applier.Log, set partset.Set) (start []int64, err error) {
	err = s.inRegistry(func(r *tables.Registry) error {
		if err := r.Install(ctx, l, func(ctx context.Context) ([]int64, error) { return s.start(ctx, log, set) }); err != nil {
			return err
		}
		v, err := r.Find(ctx, s.Name(), s.Version())
		start = v.Start
		return err
	})
	return start, err
}
