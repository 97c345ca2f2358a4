package service

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/service/internal/applying/project"
	"github.com/waltz-log/waltz/applier/service/internal/applying/store"
	"github.com/waltz-log/waltz/applier/service/internal/deciding/ownsql"
	"github.com/waltz-log/waltz/applier/service/internal/deciding/portable"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/backfill"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/deploy"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/samples"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/takeover"
	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/servicestate/fixednames"
	"github.com/waltz-log/waltz/internal/servicestate/release"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// tables are the parts of a service that have to do with its database.
type tables struct {
	*store.Store
	database Database
	metadata *deploy.Metadata
	indexes  *backfill.Keeper
	release  *release.Release // the program, as the metadata remembers it
	samples  *samples.Keeper
	stop     func(*model.Stop) error // ends the instance
	checker  *ownsql.Checker
	names    *fixednames.Publisher
	queries  *portable.Translator
	reports  reporting
	empty    bool // they had no transaction when they were opened
}

// openTables opens the database of a version, checks that the program fits it, and creates what is
// missing.
func openTables(ctx context.Context, e *environment, o *Options, decoder *project.Decoder, fences *takeover.Fences, checks *startChecks) (*tables, error) {
	if err := checks.beforeWrites(ctx); err != nil {
		return nil, withGrants(err, "")
	}
	if o.Version == 1 || o.OwnDatabase {
		t, err := openTablesIn(ctx, o.Database, e, o, decoder, fences, checks)
		return t, withGrants(err, "")
	}
	database, place, err := o.Database.beside(ctx, viewstate.VersionSuffix(o.Version))
	later := fmt.Sprint(" --version ", o.Version)
	if err != nil {
		return nil, withGrants(fmt.Errorf("make room for version %d beside the database: %w; or give the version a Database of its own, and set OwnDatabase", o.Version, err), later)
	}
	e.logger.Info("the tables of this version are beside the database", "version", o.Version, "in", place)
	t, err := openTablesIn(ctx, database, e, o, decoder, fences, checks)
	if err != nil {
		return nil, withGrants(fmt.Errorf("version %d in %s: %w", o.Version, place, err), later)
	}
	return t, nil
}

// withGrants adds the remedy to an error that seems to come from a missing privilege.
func withGrants(err error, flags string) error {
	if err == nil || errors.Is(err, deploy.ErrNeedsOwner) || errors.Is(err, waltz.ErrDenied) {
		return err
	}
	// These are the words of PostgreSQL and MySQL. This package links no driver, so it can't read their codes.
	denied := strings.Contains(err.Error(), " denied") && !strings.Contains(err.Error(), "using password")
	if !denied && !errors.Is(err, viewstate.ErrNoSchema) {
		return err
	}
	return fmt.Errorf("%w; if the tables are new or changed, call service.Migrate as their owner first, which is the command migrate of app.Main; to see the privileges that the service needs: waltz migrate grants --db ADDRESS --user USER%s", err, flags)
}

func openTablesIn(ctx context.Context, database Database, e *environment, o *Options, decoder *project.Decoder, fences *takeover.Fences, checks *startChecks) (_ *tables, err error) {
	t := &tables{database: database, metadata: checks.metadata}
	t.names = &fixednames.Publisher{
		Service: o.Name, Version: o.Version, Prefix: o.ReaderPrefix, Dialect: database.dialect(),
		OpenFirst: o.Database.openDB, OpenOwn: database.openDB, Logger: e.logger.Logger,
		KeepReaders: e.rules.KeepReaders,
	}
	projector := &project.Projector{Signature: e.signature, Partitions: e.partitioner.Count, Gate: t.metadata, Context: e.tracer.within}
	if _, bytes := o.memoryShares(e.program); bytes > 0 {
		projector.Cache = project.NewCache(e.partitioner.Count, bytes/e.usedPartitions())
	}
	apply := func(ctx context.Context, tx model.View, batch []*model.Transaction) error {
		if err := e.witness.Err(); err != nil { // the cached rows and the fence may be of the lost history
			return applier.WithClass(applier.ClassBackOff, err)
		}
		e.tracer.applying(ctx, batch)
		if err := projector.Apply(ctx, tx, batch); err != nil {
			return err
		}
		return t.samples.Applied(ctx, tx, batch)
	}
	applying := o.applier()
	own := applying.Hooks.TailLost
	applying.Hooks.TailLost = func(p waltz.Partition) {
		e.witness.Note()
		if own != nil {
			own(p)
		}
	}
	t.Store, err = database.open(ctx, e.log, e.tracer.watching(applying), handler{e.program.Names(), decoder.Decode, decoder.QuarantineKeys, apply})
	if errors.Is(err, applier.ErrImplicitCommit) {
		return nil, fmt.Errorf("%w; or waltz service drop was interrupted: then run it again", err)
	}
	if err != nil {
		return nil, err
	}
	t.Loaded = projector.Cache.Offer
	if err := checks.beforeDeploy(ctx); err != nil {
		return nil, errors.Join(err, t.Close())
	}
	if err := e.reporter.start(ctx, checks.candidate, t, applying); err != nil {
		return nil, errors.Join(err, t.Close())
	}
	fences.ReadFrom(t.Store)
	t.stop = decoder.Stop
	t.release = t.metadata.Release(decoder.Terms)
	t.indexes = backfill.New(backfill.Options{
		Service: o.Name, Version: o.Version, Partitions: e.partitioner.Count, Program: e.program,
		Tables: t.Store, Metadata: t.metadata, Fence: noticing{fences, e.log}, Log: e.log,
		Understand: decoder.Understand, Logger: e.logger.Logger, Life: e.life,
	})
	t.samples = samples.NewKeeper(samples.Options{
		Release: e.release(o), Service: o.Name, Signature: e.signature, Tables: t.Store, Metadata: t.metadata, Fences: fences, Logger: e.logger.Logger,
	})
	t.queries = newTranslator(e.program, t.Dialect)
	t.checker = ownsql.New(ownsql.Options{
		Program: e.program, OwnTables: t.metadata.OwnTables(), Dialect: t.Dialect, Tables: t.Store, Log: e.log, Logger: e.logger,
		Rules: o.rules, Apply: project.DryRun, NoDryRuns: o.NoRehearsals, NoMemory: o.MemoryMax < 0,
	})
	open := func(p waltz.Partition) int { return statusOf(t.Status(), p).Open }
	projector.Steps = []project.Step{decoder.Guard(open), t.checkBatch, decoder.TakeTurn(o.Name), decoder.SampleFields(), t.checker.ClaimKeys}
	err = withDB(database, func(db *sql.DB) error {
		if err := t.names.Around(ctx, func() error { return t.deploy(ctx, e, db, decoder) }); err != nil {
			return err
		}
		return t.openReports(ctx, e, o, database, db, projector)
	})
	if err != nil {
		return nil, errors.Join(err, t.Close())
	}
	e.reporter.deployed()
	return t, nil
}

func withDB(database Database, use func(*sql.DB) error) error {
	db, err := database.openDB()
	if err != nil {
		return err
	}
	defer db.Close()
	return use(db)
}

// deploySite returns how a start or its preview reads the log.
func (e *environment) deploySite(decoder *project.Decoder) deploy.Site {
	return deploy.Site{
		Log: e.log, Understand: decoder.Understand, Signature: e.signature,
		Observe: func(c *waltz.Committed) error {
			_, err := decoder.Observe(c)
			return err
		},
	}
}

func (t *tables) deploy(ctx context.Context, e *environment, db *sql.DB, decoder *project.Decoder) error {
	site := e.deploySite(decoder)
	site.DB = db
	site.Tables = t.Store
	site.CheckIndexes = t.indexes.Check
	applied, err := t.metadata.Start(ctx, site)
	if err == nil {
		err = t.indexes.Compare(ctx)
	}
	if err != nil {
		return err
	}
	t.empty = !applied
	t.ForeseeCheck = t.indexes.ForeseeCheck
	t.Check = func(ctx context.Context, v model.View, p waltz.Partition, at txcontext.State, began time.Time) error {
		err := t.metadata.CheckSnapshot(ctx, v, p, at.Mark)
		if err == nil {
			err = t.indexes.CheckSnapshot(ctx, v, p, at, began)
		}
		if reason, is := errors.AsType[*model.Stop](err); is {
			return decoder.Stop(reason)
		}
		return err
	}
	if err := t.checkSessionZone(ctx, e, db); err != nil {
		return err
	}
	if !t.checker.NeedsInspection() {
		return nil
	}
	return t.checker.Inspect(ctx, sqltable.Standard(db))
}

// checkBatch ends the instance if it must not write the entries of its indexes.
func (t *tables) checkBatch(ctx context.Context, tx model.View, _ []*model.Transaction) error {
	err := t.indexes.CheckBatch(ctx, tx)
	if reason, is := errors.AsType[*model.Stop](err); is {
		return t.stop(reason)
	}
	return err
}

// Run applies transactions and looks after the indexes, until ctx ends or the applier stops.
func (t *tables) Run(ctx context.Context) error {
	stopKeeping := parallel.Start(ctx, func(keep context.Context) {
		if reason, is := errors.AsType[*model.Stop](t.indexes.Run(keep)); is {
			_ = t.stop(reason) // the instance returns it
		}
	})
	defer stopKeeping()
	if !t.indexes.MayApply(ctx) {
		return nil
	}
	stopSampling := t.samples.Start(ctx)
	defer stopSampling()
	return t.Store.Run(ctx)
}

// Close closes the database.
func (t *tables) Close() error {
	t.names.Close()
	return errors.Join(t.reports.close(), t.Store.Close())
}
