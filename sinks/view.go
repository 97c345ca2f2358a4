package sinks

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/mysql"
	"github.com/waltz-log/waltz/applier/postgres"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/internal/base/membudget"
	"github.com/waltz-log/waltz/internal/base/partset"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/sinks/internal/maintain"
	"github.com/waltz-log/waltz/sinks/internal/registry"
	"github.com/waltz-log/waltz/sinks/internal/tables"
	"github.com/waltz-log/waltz/sinks/internal/viewhost"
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
// fill of a new materialized one. Unlike [Sink.Run], the view leaves no heartbeat for waltz status.
func (s *Sink) Open(ctx context.Context, client *waltz.Client, o applier.Options) (View, error) {
	return s.OpenLog(ctx, applier.FromClient(client), o)
}

// OpenLog is like Open, for any log.
func (s *Sink) OpenLog(ctx context.Context, log applier.Log, o applier.Options) (View, error) {
	if err := s.source.requireTables("so its tables change while it runs: call Sink.Run"); err != nil {
		return nil, err
	}
	current, err := s.spec.current(ctx)
	if err != nil {
		return nil, err
	}
	return opener{current, log, o}.openPublished(ctx, false)
}

// opener creates the tables of one version, and opens their applier.
type opener struct {
	*spec
	log   applier.Log
	given applier.Options // by the caller
}

// openPublished returns the view when readers see the file's SQL views.
func (op opener) openPublished(ctx context.Context, rebuild bool) (tables.Applier, error) {
	d, err := op.db.dialect()
	if err != nil {
		return nil, err
	}
	l := op.layout(d, op.log.Partitions())
	l.Bulk = rebuild && !l.External && d != sqldialect.SQLite
	if o := op.applierOptions(op.given); l.Bulk && o.BatchTransactionsMax == 0 && o.BatchBytesMax == 0 {
		op.given.BacklogFactor = cmp.Or(o.BacklogFactor, membudget.BacklogFactor(l.Partitions))
	}

	w := op.db.waiter(op.given.Logger)
	m := op.maintainer(l, op.log, w)
	v, err := op.open(ctx, l, func() error {
		return op.db.withRegistry(func(r *registry.Registry) error {
			viewhost.New(r, l).RestoreIndexes(ctx)
			return w.retry(ctx, func() error { return m.Publish(ctx, r) })
		})
	})
	if err != nil || !op.rules.Materializes() {
		return v, err
	}
	return &maintained{v, op.db, m}, nil
}

// maintained is the view of a sink whose materialized views need work beside the batches.
type maintained struct {
	tables.Applier
	db         database
	maintainer *maintain.Maintainer
}

// Run implements [View].
func (v *maintained) Run(ctx context.Context) error {
	return v.db.withRegistry(func(r *registry.Registry) error { return v.maintainer.Run(ctx, r, v.Applier) })
}

// open creates the tables, calls publish for their SQL views, and returns the view.
func (op opener) open(ctx context.Context, l tables.Layout, publish func() error) (tables.Applier, error) {
	o := op.applierOptions(op.given)
	set, err := partset.New(o.Partitions, l.Partitions)
	if err != nil {
		return nil, fmt.Errorf("sink %s: %w", op.rules.Name, err)
	}
	if err := op.admit(ctx, set); err != nil {
		return nil, err
	}
	version, err := op.install(ctx, l, set)
	if err != nil {
		return nil, err
	}
	if c := op.coverage(); c.Ruled != nil && !op.file.Source.Captured() {
		c.Created = version.Created.UnixMilli()
		o.Internal.Coverage = c
	}
	v, err := op.applierFor(ctx, o, l, version.Start) // first, because a materialized view is filled while the marks are locked
	if err != nil {
		return nil, err
	}
	if err := publish(); err != nil {
		return nil, errors.Join(err, v.Close())
	}
	return v, nil
}

// admit refuses what is new in the file, and would give wrong results. The heartbeats report what has served.
func (op opener) admit(ctx context.Context, set partset.Set) error {
	if op.unjudged {
		return nil
	}
	versions, err := op.db.versions(ctx)
	if err != nil {
		return err
	}

	served, err := op.checkResults(ctx, versions, op.log.Partitions())
	if len(served) > 0 {
		op.live.wrongResult.Store(served[0].String())
	}
	if err != nil || op.isAmong(versions) {
		return err
	}
	return op.checkSpelling(ctx, op.log, set)
}

// applierFor opens the applier of the tables. A new one begins at the marks in start.
func (op opener) applierFor(ctx context.Context, o applier.Options, l tables.Layout, start []int64) (tables.Applier, error) {
	names := op.kindNames(ctx)
	changes := evaluators(ctx, op.rules, op.options.Meter, op.log)
	op.rules.WarnTo(func(text string) { op.db.logger(o.Logger).Warn(text, "sink", op.rules.Name) })
	switch l.Dialect {
	case sqldialect.SQLite:
		v, err := sqlite.OpenLog(ctx, op.log, op.db.address, o, handler(op.rules, changes, l.InSQLite).NamedBy(names))
		return tables.Begin(ctx, l, v, err, start)
	case sqldialect.PostgreSQL:
		v, err := postgres.OpenLog(ctx, op.log, op.db.address, o, handler(op.rules, changes, l.InPostgreSQL).NamedBy(names))
		return tables.Begin(ctx, l, v, err, start)
	}
	v, err := mysql.OpenLog(ctx, op.log, op.db.address, o, handler(op.rules, changes, l.InMySQL).NamedBy(names))
	return tables.Begin(ctx, l, v, err, start)
}

// install creates the tables, and returns their version.
func (op opener) install(ctx context.Context, l tables.Layout, set partset.Set) (v registry.Version, err error) {
	err = op.db.withRegistry(func(r *registry.Registry) error {
		if err := viewhost.New(r, l).Installer().Install(ctx, func(ctx context.Context) ([]int64, error) { return op.start.marks(ctx, op.log, set) }); err != nil {
			return err
		}
		if err := l.RefuseHiddenRows(ctx, r.DB); err != nil {
			return err
		}
		v, err = r.Find(ctx, op.rules.Name, op.rules.Version)
		return err
	})
	return v, err
}

// kindNames returns names for the kinds in errors and dead letters: those of the file, and those that
// the log knows now. It asks the log only if the file lacks some.
func (op opener) kindNames(ctx context.Context) map[waltz.Header]string {
	names := map[waltz.Header]string{}
	for header, name := range op.rules.KindNames() {
		names[waltz.Header(header)] = name
	}
	lacks := op.rules.Headers == nil || slices.ContainsFunc(op.rules.Headers, func(h int32) bool {
		return names[waltz.Header(h)] == "" && txn.CanHaveName(waltz.Header(h))
	})
	if named, is := unshared(op.log).(namedLog); is && lacks {
		maps.Copy(names, declaredKinds(ctx, named))
	}
	return names
}

// declaredWait is how long a sink waits for the names of kinds. They are in the log's metadata, and
// the log works while that is unreachable.
const declaredWait = 3 * time.Second

// namedLog is a log that knows names of kinds, as a [waltz.Client] does.
type namedLog interface {
	Kinds(ctx context.Context) (map[waltz.Header]string, error)
}

// declaredKinds returns the names of a log's kinds, or none if the log can't tell them now. Headers
// mean the same, and are only harder to read.
func declaredKinds(ctx context.Context, log namedLog) map[waltz.Header]string {
	ctx, cancel := context.WithTimeout(ctx, declaredWait)
	defer cancel()
	names, err := log.Kinds(ctx)
	if err != nil {
		return nil
	}
	return names
}
