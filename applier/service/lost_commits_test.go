package service_test

import (
	"context"
	"database/sql"
	"runtime/debug"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/applier/internal/anydb"
	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/internal/test/lossydb"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/migrations"
)

type sqliteDriver = anydb.Driver[sqlite.Tx, sqlite.Snapshot]

// withDriver returns an SQLite site with a changed driver.
func (s site) withDriver(change func(*sqliteDriver)) site {
	d := sqliteDriver{
		Address: s.address, Dialect: migrations.SQLite, OpenDB: sqlite.OpenDB, OpenView: sqlite.OpenLog,
		Write: anydb.Standard[sqlite.Tx], Read: anydb.Standard[sqlite.Snapshot],
	}
	change(&d)
	s.Database = d.Database()
	return s
}

// lossyPools returns a site that can fail over before the transactions of starts and of reports.
func (s site) lossyPools(db *lossydb.DB) site {
	return s.withDriver(func(d *sqliteDriver) {
		d.OpenDB = func(string) (*sql.DB, error) { return db.Pool(), nil }
	})
}

// lossySteps returns a site that can fail over before the steps of a backfill.
func (s site) lossySteps(db *lossydb.DB) site {
	return s.withDriver(func(d *sqliteDriver) {
		d.OpenView = func(ctx context.Context, log applier.Log, file string, o applier.Options, all ...sqlite.Handler) (*sqlite.View, error) {
			inner, err := sqlite.OpenLog(ctx, log, file, o, all...)
			if err != nil {
				return nil, err
			}
			return applier.Open(ctx, log, countedSteps{inner.Database().(withAside), db}, o, all...)
		}
	})
}

type withAside interface {
	driver.Database[sqlite.Tx, sqlite.Snapshot]
	Aside(ctx context.Context, keep bool, work func(context.Context, sqlite.Tx) error) error
}

type countedSteps struct {
	withAside
	db *lossydb.DB
}

func (c countedSteps) Aside(ctx context.Context, keep bool, work func(context.Context, sqlite.Tx) error) error {
	c.db.Begin()
	return c.withAside.Aside(ctx, keep, work)
}

func TestAFailoverDuringTheChangeOfAReport(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	s := onSQLite(t, 1).quick()
	s.after(shopWith(judge("total", "SELECT count(*) AS n FROM clients")), clientSet{1, "pro"}, clientSet{2, "pro"})
	changed := shopWith(judge("total", "SELECT sum(visits) AS n FROM clients"))
	db := lossydb.Open(t, s.address)
	db.Check = func() {
		if assert.NoError(t, s.failureOf("SELECT n FROM total")) {
			assert.Equal(t, []string{"2"}, s.sql("SELECT n FROM total"))
		}
	}
	db.Each(1, func() {
		require.NoError(t, service.Migrate(t.Context(), s.lossyPools(db).Options, changed...))
		db.Check()
	})
}

// A start may fail, but the next one executes what is missing.
func TestAFailoverBetweenTheStatementsOfTables(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1)
	s.after(shopWith())
	s.Tables = []string{"CREATE TABLE a (n int)", "CREATE TABLE b (n int)"}
	db := lossydb.Open(t, s.address)
	db.Each(1, func() {
		_ = service.Migrate(t.Context(), s.lossyPools(db).Options, shopWith()...)
		require.NoError(t, service.Migrate(t.Context(), s.Options, shopWith()...))
		require.NoError(t, s.failureOf("SELECT * FROM a, b"))
	})
}

// The instance may end if it loses a seal or the table of the entries.
// The next one starts, and has exactly the right entries.
func TestAFailoverDuringABackfill(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	for at, reached := 1, true; reached && !t.Failed(); at += testrun.Size(3, 1, 1) {
		synctest.Test(t, func(t *testing.T) {
			s := onSQLite(t, 1)
			old := s.start(newRoster().kind())
			old.enrolMany(130) // the scan has two steps
			old.put(enrol(1000, "P7", "t0"))
			// The entries of the duplicate become superfluous, because only the old release applies its repair.
			next := fullRoster()
			db := lossydb.Open(t, s.address)
			reached = db.At(at, 1, func() {
				waiting := s.lossySteps(db).start(next.kind())
				settle()
				problem := waiting.Check(t.Context())
				if err := waiting.stop(); err != nil {
					require.ErrorContains(t, err, "start the instance again")
				} else {
					require.ErrorContains(t, problem, "of its values are in several rows")
				}
				old.put(enrol(1000, "repaired", "t1"))
				require.NoError(t, old.stop())
				now := s.lossySteps(db).start(next.kind())
				settle()
				settle()
				_ = now.stop()
			})
			s.start(next.kind()).requireTeams(next)
			s.awaitEntries(2)
		})
	}
}

// A new version searches a snapshot that has lost the duplicates, and then applies them again.
func TestAFailoverDuringTheSearchForDuplicates(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := onSQLite(t, 1)
		s.after([]service.Event{newRoster().kind()}, enrol(1, "ann", "t0"), enrol(2, "Ann", "t0"))
		next := s.emptied().version(2).with(func(o *service.Options) { o.OwnDatabase = true })
		require.NoError(t, service.Migrate(t.Context(), next.Options, fullRoster().kind()))
		db := lossydb.Open(t, next.address)
		var now *running
		lossy := next.withDriver(func(d *sqliteDriver) {
			d.Read = func(snapshot sqlite.Snapshot) anydb.SQL {
				if strings.Contains(string(debug.Stack()), ".search(") { // its first snapshot has the marks
					db.Begin()
				}
				return anydb.Standard(snapshot)
			}
		})
		require.True(t, db.At(1, lossydb.All, func() {
			now = lossy.start(fullRoster().kind())
			settle()
			settle()
		}))
		now.awaitDuplicates()
	})
}

func TestAnActiveInstanceRepeatsWhatAFailoverHasLostOfItsTakeover(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := onSQLite(t, 1)
		s.after(shopWith(), clientSet{1, "pro"})
		goBack := lossydb.Open(t, s.address).Save()
		s.ReaderPrefix = "current_"
		s.fenced(1).start(shopWith()...).put(clientSet{2, "pro"})
		settle()
		const query = "SELECT json_array_length(record, '$.releases'), json_extract(record, '$.admitted') FROM waltz_service_records"
		stored := s.sql(query)

		goBack()
		require.NotEqual(t, stored, s.sql(query))
		time.Sleep(30 * time.Second) // of the test's clock
		require.Equal(t, stored, s.sql(query))
		require.NotEmpty(t, s.sql("SELECT * FROM "+viewstate.NamesTable))

		s.execAll("UPDATE " + viewstate.NamesTable + " SET shown = 0") // only the last step is lost
		time.Sleep(2 * time.Minute)
		require.NotEmpty(t, s.sql("SELECT * FROM "+viewstate.NamesTable+" WHERE shown = 1"))
	})
}
