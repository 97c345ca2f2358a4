// Package verify checks that the tables of a view are what its handlers make of the log. Call the function Verify
// of your database's package, such as applier/postgres, or VerifySQL of package [applier/service].
//
// A verification runs the program's migrations in an empty scratch database, and applies the log there, up to the
// live view's high-water marks. Then it compares every table that the migrations have created. It stores only its verdict in the
// live database, and instances may keep writing there. The last transactions are applied, and the rows are read, within
// one snapshot of the live database. Rows that don't fit into memory are sorted in temporary files.
//
// The replay leaves out what the view lacks on purpose or openly: void and discarded transactions, open dead letters,
// and what came before a handler that is declared with FromNowOn. So if a view has applied a transaction that is void
// now, a recorded verification that passes shows that its rows were repaired, and lets it make decisions again.
//
// [applier/service]: https://pkg.go.dev/github.com/waltz-log/waltz/applier/service
package verify

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/internal/sql/schemaguard"
	"github.com/waltz-log/waltz/internal/sql/sqlcatalog"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/verdicts"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/internal/void"
	"github.com/waltz-log/waltz/migrations"
	"github.com/waltz-log/waltz/waltz"
)

// Options of a verification. Scratch and Migrate are required.
type Options struct {
	// Scratch is the address of an empty database, of the same kind as the live one. It must lead to no table at
	// all, because a handler or a migration may name a schema. The scratch tables stay for you to look at, but no
	// view can continue in them. Empty the database before the next verification.
	Scratch string
	// Migrate creates the program's tables in the scratch database, as [migrations.Program.Up] does.
	Migrate func(ctx context.Context, scratch *sql.DB) error
	// Omit lists the tables and columns that don't follow from the log, as "sessions" or "orders.inserted_at".
	// Waltz's own tables and goose's version table are always omitted.
	Omit []string
	// Unreferenced lists the columns of Omit that a sequence fills, and to which no event, table or other system refers.
	// A rebuild may give their rows other numbers, so any other such column in Omit is refused.
	Unreferenced []string

	// NoRecord keeps the verdict out of the live database. By default it is stored in the table waltz_heartbeats, if the
	// user may write there: see [Result.NotRecorded]. After a difference, waltz status is bad until a verification finds
	// that table equal, or the view is rebuilt. The status also notes each later migration of goose. No values of rows
	// are stored.
	NoRecord bool
	// ForgetOmitted also clears earlier differences in the tables and columns that Omit names.
	// Set it once, after you have added to Omit what does not follow from the log. Default: those differences stay.
	// They also stay if the release lacks the database's latest migration.
	ForgetOmitted bool
}

// ErrUnsafeScratch means that nothing was done, because the scratch address could write to tables that exist.
var ErrUnsafeScratch = errors.New("the scratch address is not safe")

// Driver says how a verification reaches both databases. The packages of the databases fill it in.
type Driver struct {
	Dialect migrations.Dialect
	// OpenLive and OpenScratch return new pools.
	OpenLive, OpenScratch func() (*sql.DB, error)
	// OpenView opens a view with the program's handlers in the scratch database.
	OpenView func(ctx context.Context, log applier.Log, o applier.Options) (View, error)
}

// View is the part of an *applier.Applier that a verification needs.
type View interface {
	Run(ctx context.Context) error
	WaitFor(ctx context.Context, p waltz.Partition, id waltz.ID) error
	Status() []applier.PartitionStatus
	Close() error
}

// Verify verifies the view that has the given options. Differences are part of the result: see [Result.Err]. An
// error means that the view could not be checked.
func (d Driver) Verify(ctx context.Context, log applier.Log, view applier.Options, o Options) (*Result, error) {
	if o.Migrate == nil {
		return nil, errors.New("verify: Options.Migrate is nil: want the function that creates the program's tables")
	}
	view.Version = cmp.Or(view.Version, 1)
	view.Logger = cmp.Or(view.Logger, slog.Default())

	live, err := d.OpenLive()
	if err != nil {
		return nil, err
	}
	defer live.Close()
	scratch, err := d.OpenScratch()
	if err != nil {
		return nil, fmt.Errorf("verify: the scratch address: %w", err)
	}
	defer scratch.Close()

	v := &verification{driver: d, dialect: sqldialect.Of(d.Dialect), log: log, view: view, o: o, live: live, scratch: scratch}
	result, err := v.run(ctx)
	if err != nil {
		return nil, fmt.Errorf("verify view %s: %w", view.Name, err)
	}
	return result, nil
}

// verification is one call of [Driver.Verify].
type verification struct {
	driver        Driver
	dialect       sqldialect.Dialect
	log           applier.Log
	view          applier.Options
	o             Options
	live, scratch *sql.DB
	voids         void.Set // nil until the log was searched

	leftOutVoids []viewstate.UnsettledVoid // that the live view has once applied, and the replay has not

	versionTables   []verdicts.Migrations // those of goose that the program's migrations have created
	lacksMigrations bool                  // the live database has a later one, as after a rollback; only a recording finds that out
	liveOnly        []string              // see [Result.LiveOnly]
}

func (v *verification) catalog(h sqltable.Handle) sqlcatalog.Catalog {
	return sqlcatalog.On(sqltable.Standard(h), v.dialect)
}

func (v *verification) state(h sqltable.Handle) viewstate.Store {
	return viewstate.On(sqltable.Standard(h), v.dialect)
}

func (v *verification) id() viewstate.View {
	return viewstate.View{Name: v.view.Name, Version: v.view.Version}
}

func (v *verification) run(ctx context.Context) (*Result, error) {
	early, err := v.readTarget(ctx, v.live)
	if err != nil {
		return nil, err
	}
	tables, err := v.prepareScratch(ctx)
	if err != nil {
		return nil, err
	}
	if v.o.NoRecord {
		return v.replayAndCompare(ctx, early, tables)
	}

	recording, refusal := verdicts.Begin(ctx, v.live, v.dialect, v.id())
	if refusal != nil {
		result, err := v.replayAndCompare(ctx, early, tables)
		if err != nil {
			return nil, err
		}
		result.NotRecorded = refusal.Error()
		return result, nil
	}
	if err := v.noteMigrations(ctx, recording); err != nil {
		return nil, err
	}
	result, err := v.replayAndCompare(ctx, early, tables)
	if err != nil {
		return nil, err
	}
	return result, v.record(ctx, recording, result)
}

func (v *verification) replayAndCompare(ctx context.Context, early *target, tables []table) (_ *Result, err error) {
	r, err := v.openReplay(ctx, early)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, r.view.Close()) }()

	// Most of the log is applied before the snapshot begins, because a long snapshot burdens the live database.
	if err := r.reach(ctx, early); err != nil {
		return nil, err
	}

	snapshot, err := sqltable.BeginUntimedSnapshot(ctx, v.live, v.dialect)
	if err != nil {
		return nil, err
	}
	defer func() { _ = snapshot.Rollback() }() // it has only read

	final, err := v.readTarget(ctx, snapshot)
	if err != nil {
		return nil, err
	}
	if err := v.checkHandlers(ctx, final); err != nil {
		return nil, err
	}
	if !final.continues(early) {
		return nil, errors.New("its dead letters or handlers have changed during the replay, or its database has gone back: empty the scratch database, and try again")
	}
	if err := r.reach(ctx, final); err != nil {
		return nil, err
	}
	if err := v.noteLeftOutVoids(ctx, snapshot, early); err != nil {
		return nil, err
	}

	replayed, err := sqltable.BeginUntimedSnapshot(ctx, v.scratch, v.dialect)
	if err != nil {
		return nil, fmt.Errorf("the scratch database: %w", err)
	}
	defer func() { _ = replayed.Rollback() }() // it has only read

	result := &Result{View: v.view.Name, Marks: final.marks(), LeftOut: len(final.letters), Tables: []Table{}, LiveOnly: v.liveOnly}
	for _, t := range tables {
		v.view.Logger.Info("comparing a table", "view", v.view.Name, "table", t.title)
		compared, err := v.compare(ctx, snapshot, replayed, t)
		if err != nil {
			return nil, fmt.Errorf("compare the table %s: %w", t.title, err)
		}
		result.Tables = append(result.Tables, compared)
	}

	if err := schemaguard.Confirm(ctx, sqltable.Standard(snapshot), v.dialect); err != nil {
		return nil, err
	}
	return result, nil
}
