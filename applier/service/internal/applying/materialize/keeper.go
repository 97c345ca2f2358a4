package materialize

import (
	"context"
	"crypto/rand"
	"database/sql"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/waltz-log/waltz/applier/service/internal/applying/report"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/matview/fill"
	"github.com/waltz-log/waltz/internal/matview/ivm"
	"github.com/waltz-log/waltz/internal/matview/upkeep"
	"github.com/waltz-log/waltz/internal/sql/plain"
	"github.com/waltz-log/waltz/internal/sql/sqlcatalog"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/sqlviews"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
)

// keeper keeps the reports of one instance. It implements [report.Keeper].
type keeper struct {
	*report.Site
	*compiled
	instance   string          // its lease has this ID
	stamp      string          // of its plan; it identifies the program
	views      []sqlviews.View // for SQL readers
	schemaName string

	db      *sql.DB
	filler  *fill.Filler
	batches upkeep.Keeper
	skips   skips
	renewed bool // renewViews has nothing left to do

	seen    atomic.Pointer[look]
	failure atomic.Pointer[string] // why the last fill has failed
	closed  sync.Once

	inherited map[string]string // the digests of the SQL views at the start
	corrects  bool              // those views are the same reports, without the corrections of this release
	bypassed  atomic.Bool       // a look has seen that the tables were written without the reports
	standing  atomic.Bool       // the lease says that the instance stands by
}

// Open implements report.Query.
func (Query) Open(ctx context.Context, s *report.Site) (report.Keeper, error) {
	k, err := OpenAs(ctx, s, false)
	if errors.Is(err, errCorrection) {
		s.Logger.Warn("the reports stay as an earlier release has compiled them, without later corrections",
			"remedy", "run service.Migrate as the owner of the tables, and start the service again", "error", err)
		return OpenAs(ctx, s, true)
	}
	return k, err
}

// errCorrection means that only an upgrade needs the statement that was refused. That must not stop a service.
var errCorrection = errors.New("correct the reports that build JSON")

// OpenAs is one attempt of [Query.Open], with a choice of [ivm.Catalog.Uncorrected].
func OpenAs(ctx context.Context, s *report.Site, uncorrected bool) (report.Keeper, error) {
	db, err := s.OpenDB()
	if err != nil {
		return nil, err
	}
	k := &keeper{Site: s, db: db, instance: rand.Text()}
	if err := k.prepare(ctx, uncorrected); err != nil {
		return nil, errors.Join(err, db.Close())
	}

	err = k.start(ctx)
	if k.corrects && k.refused(err) {
		err = fmt.Errorf("%w: %w", errCorrection, err)
	}
	if err != nil {
		return nil, errors.Join(err, k.Close())
	}
	k.warn(ctx, "missing indexes of the reports could not be created: run service.Migrate as the owner of the tables", k.restoreIndexes(ctx))
	return k, nil
}

// compileAll compiles the reports for the schema of the database.
func (k *keeper) compileAll(ctx context.Context, uncorrected bool) (err error) {
	k.schemaName, err = sqlcatalog.On(sqltable.Standard(k.db), k.Dialect).Schema(ctx)
	if err != nil {
		return err
	}
	k.compiled, err = compileAs(k.Site, k.schemaName, uncorrected)
	if err != nil {
		return err
	}

	k.stamp = upkeep.Stamp(k.plan)
	k.views = viewsOf(k.Site, k.plan)
	k.filler = &fill.Filler{
		Store: storeOf(k.Site), DB: k.db, Host: host{k}, Log: k.Logger.Logger, Plan: k.plan, Tables: k.tables, HostTables: k.state().Tables(),
	}
	return nil
}

// prepare compiles the reports, and lets the database check their SELECTs. It changes nothing.
func (k *keeper) prepare(ctx context.Context, uncorrected bool) (err error) {
	if err := k.compileAll(ctx, uncorrected); err != nil {
		return err
	}
	k.filler.Fault = k.Tables.Fault
	for _, text := range k.warnings {
		k.Logger.Warn(text)
	}

	for _, v := range k.plan.Views {
		if _, err := plain.Probe(ctx, k.db, k.selects[v.Name]); err != nil {
			return fmt.Errorf("report %s: the database refuses its SELECT: %w", v.Name, err)
		}
	}
	k.inherited, err = k.Published(ctx, k.db)
	if err != nil || k.plan.Compiler < ivm.Compiler {
		return err
	}

	earlier, err := compileAs(k.Site, k.schemaName, true)
	k.corrects = err == nil && maps.Equal(k.inherited, report.Digests(viewsOf(k.Site, earlier.plan)))
	return err
}

// Views implements [report.Query].
func (Query) Views(s *report.Site, schema string) ([]sqlviews.View, error) {
	c, err := compile(s, schema)
	if err != nil {
		return nil, err
	}
	return viewsOf(s, c.plan), nil
}

func storeOf(s *report.Site) upkeep.Store {
	return upkeep.Store{Dialect: s.Dialect, Prefix: viewstate.ReportsPrefix(s.Service), Outdated: s.State(nil).Outdated(outdatedReason)}
}

func viewsOf(s *report.Site, plan *ivm.Plan) []sqlviews.View {
	store := storeOf(s)
	return xslices.Map(plan.Views, func(v *ivm.View) sqlviews.View { return sqlviews.View{Name: v.Name, SQL: store.Select(v)} })
}

// start takes the lease, and fills the reports if their tables are small. What has to wait for others
// is left to Run.
func (k *keeper) start(ctx context.Context) error {
	if err := k.install(ctx); err != nil {
		return err
	}
	for _, v := range k.views {
		if err := k.CheckName(ctx, k.db, v.Name); err != nil {
			return err
		}
	}
	_ = k.renewViews(ctx) // no failure stops the start, and Run tries again
	large, err := k.filler.ReadsLarge(ctx)
	if err == nil && !large && !k.Loading() {
		err = k.complete(ctx)
	}
	if err == nil && large && k.corrects { // a missing privilege must show now, and not in the background
		err = k.Locked(ctx, k.db, func(ctx context.Context) error { return k.filler.Create(ctx, true) })
	}
	if err != nil && (ctx.Err() != nil || !k.passes(err)) {
		return err
	}
	seen, err := k.look(ctx, sqltable.Standard(k.db))
	if err != nil {
		return err
	}
	k.seen.Store(seen)
	if !seen.keepsAll(k.plan) {
		k.Logger.Info("reports are filled in the background, and can't be read until then")
	}
	return nil
}

// install creates the tables for the state of the reports, unless they exist, and renews the lease.
func (k *keeper) install(ctx context.Context) error {
	found, err := k.filler.Objects(ctx)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(k.filler.HostTables, func(name string) bool { return found[name] == "" }) {
		err := k.Locked(ctx, k.db, func(ctx context.Context) error {
			if err := sqlviews.Briefly(ctx, k.db, k.Dialect, k.state().Create()); err != nil {
				return err
			}
			return k.renew(ctx) // a program without reports may be waiting to remove the tables
		})
		if err != nil {
			return fmt.Errorf("create the tables for reports: %w", err)
		}
	}
	return k.renew(ctx)
}

func (k *keeper) renew(ctx context.Context) error {
	standsBy := k.StandsBy()
	renew := k.state().Renew
	if standsBy {
		renew = k.state().StandBy
	}
	err := renew(ctx, k.instance, k.stamp)
	if err == nil {
		k.standing.Store(standsBy)
	}
	return err
}

func (k *keeper) state() viewstate.Reports { return k.State(sqltable.Standard(k.db)) }

// passes reports whether work has only given way to others, or has met trouble that passes.
func (k *keeper) passes(err error) bool {
	if errors.Is(err, fill.ErrBusy) || errors.Is(err, fill.ErrOvertaken) || errors.Is(err, sqlviews.ErrInUse) || errors.Is(err, sqlviews.ErrChanged) {
		return true
	}
	fault, known := k.Tables.Fault(err)
	return known && (fault.Locked || fault.Class.Transient())
}

// releaseMax limits the time for ending the lease. Otherwise it runs out by itself.
const releaseMax = time.Second

// Close implements [report.Keeper].
func (k *keeper) Close() error {
	k.closed.Do(func() {
		ctx, cancel := context.WithTimeout(context.Background(), releaseMax)
		defer cancel()
		_ = k.state().Release(ctx, k.instance)
		_ = k.db.Close() // the server may have ended an idle connection
	})
	return nil
}
