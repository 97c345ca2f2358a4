package service_test

import (
	"database/sql"
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/internal/ops/servicedb"
	"github.com/waltz-log/waltz/internal/ops/viewdb"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/test/statustest"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

const namesFail = "can't give the fixed names"

// answer returns the one value of a query at an address, or its error.
func answer(t *testing.T, address, query string) (got string) {
	err := sqldb.With(address, func(db *sql.DB) error { return db.QueryRowContext(t.Context(), query).Scan(&got) })
	if err != nil {
		return err.Error()
	}
	return got
}

// dashboard returns the address of a user who may read only some tables.
func (s site) dashboard(tables ...string) string {
	if s.system == "sqlite" {
		return s.address
	}

	u, err := url.Parse(s.address)
	require.NoError(s.t, err)
	user := "dashboard_" + u.Path[1:]
	u.User = url.UserPassword(user, "p")
	s.execAll("CREATE USER " + user + map[string]string{"postgresql": " PASSWORD 'p'", "mariadb": " IDENTIFIED BY 'p'"}[s.system])
	for _, table := range tables {
		s.execAll("GRANT SELECT ON " + table + " TO " + user)
	}
	return u.String()
}

// follows waits until a reader gets the rows of a later version. On SQLite, it gets an error instead.
func (s site) follows(reader, query, want string) {
	s.t.Helper()
	if s.system == "sqlite" {
		want = "no such table"
	}
	soon(s.t, query+" gives "+want, func() bool {
		got := answer(s.t, reader, query)
		return got == want || s.system == "sqlite" && strings.Contains(got, want)
	})
}

func (s site) dropFirstVersion() {
	survey, err := servicedb.Find(s.t.Context(), s.address)
	require.NoError(s.t, err)
	_, err = servicedb.Drop(s.t.Context(), s.address, &survey.Versions[0], servicedb.DropOptions{OwnTables: true})
	require.NoError(s.t, err)
}

func TestTheNamesOfTablesFollowDeploysAndRollbacks(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	onEachSystem(t, 1, func(t *testing.T, s site) {
		const count = "SELECT count(*) FROM sales"
		events := []service.Event{onSale, onFunded, judge("sold", "SELECT count(*) AS n FROM sales").Event()}
		s = s.tables("CREATE TABLE IF NOT EXISTS about (n INTEGER)")
		first := s.start(events...)
		first.put(sale{"A1", 1})
		s.eventually(func() bool { return answer(t, s.address, "SELECT n FROM sold") == "1" })
		reader := s.dashboard("sales", "sold")
		if s.system == "postgresql" {
			s.execAll("ALTER DEFAULT PRIVILEGES IN SCHEMA public GRANT SELECT ON TABLES TO PUBLIC")
		}

		second := s.version(2).start(events...)
		second.put(sale{"A2", 1})
		require.NoError(t, first.stop())
		second.put(sale{"A3", 1})
		s.follows(reader, count, "3")
		s.follows(reader, "SELECT n FROM sold", "3")
		if s.system != "sqlite" {
			require.Contains(t, answer(t, reader, "SELECT count(*) FROM wallets"), "denied")
		}
		require.NotContains(t, statustest.Inspect(t, s.address), namesFail)
		require.NotContains(t, statustest.Inspect(t, s.address), "Readers can't read")

		// A start of version 1 that is refused does not keep the names.
		_, err := service.Open(t.Context(), s.Options, onFunded)
		require.Error(t, err)
		s.follows(reader, count, "3")

		// A rollback to version 1, and the same deploy again.
		require.NoError(t, second.stop())
		first = s.start(events...)
		first.put(sale{"A4", 1})
		require.Equal(t, "4", answer(t, reader, count))
		s.eventually(func() bool { return answer(t, reader, "SELECT n FROM sold") == "4" })
		require.NoError(t, first.stop())
		second = s.version(2).start(events...)
		second.put(sale{"A5", 1})
		s.follows(reader, count, "5")

		// The names outlast version 1, an edited report, and a rollback without a fence.
		s.dropFirstVersion()
		require.Contains(t, answer(t, s.address, "SELECT count(*) FROM waltz_aside_sales"), "waltz_aside_sales")
		require.NoError(t, second.stop())
		events[2] = judge("sold", "SELECT count(*) + 10 AS n FROM sales").Event()
		second = s.version(2).start(events...)
		s.follows(reader, "SELECT n FROM sold", "15")
		require.True(t, s.version(3).deployPlan(events...).OK())
		third := s.version(3).tables(s.Tables[0], "INSERT INTO about VALUES (3)").start(events...)
		s.follows(s.address, "SELECT count(*) FROM about", "1")
		require.NoError(t, third.stop())
		s.execAll("UPDATE waltz_service_names SET shown = 2, pending = 3") // as if it had ended in its switch
		second.put(sale{"A6", 1})
		s.follows(reader, count, "6")
	})
}

func TestTheStatusTellsIfTheNamesOfTablesCantFollow(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	const count = "SELECT count(*) FROM sales"
	const notes = "CREATE TABLE IF NOT EXISTS notes (n INTEGER)"
	view := func(s site) { s.execAll("CREATE VIEW mine AS SELECT seat FROM sales") }
	dropView := func(s site) { s.execAll("DROP VIEW mine") }
	for _, c := range []struct {
		system, reason string
		cause, remedy  func(site)
	}{
		{"sqlite", "mine would stay with the old sales", view, dropView},
		{"postgresql", "mine would stay with the old sales", view, dropView},
		{"postgresql", "row security would stay", func(s site) { s.execAll("ALTER TABLE sales ENABLE ROW LEVEL SECURITY") }, site.dropFirstVersion},
		{"sqlite", "the old table notes is not of", func(s site) { s.execAll(notes) }, func(s site) { s.execAll("DROP TABLE notes") }},
		{"mariadb", "could not move the tables back", func(s site) {
			s.execAll("UPDATE waltz_heartbeats SET state = replace(state, 'moves_back', 'unknown')")
		}, site.dropFirstVersion},
	} {
		t.Run(c.system+"/"+c.reason, func(t *testing.T) {
			t.Parallel()
			s := newSite(t, c.system, 1)
			first := s.start(onSale)
			first.put(sale{"A1", 1})
			s.eventually(func() bool { return len(s.sql("SELECT instance FROM waltz_heartbeats")) > 0 })
			require.NoError(t, first.stop())
			c.cause(s)

			s.version(2).tables(notes).start(onSale, fundedInSQL).put(sale{"A2", 1})

			s.eventually(func() bool { return strings.Contains(statustest.Inspect(t, s.address), namesFail) })
			require.Regexp(t, "(?m)^bad: It "+namesFail+".*"+c.reason, statustest.Inspect(t, s.address))
			require.Equal(t, "1", answer(t, s.address, count))
			c.remedy(s)
			s.follows(s.address, count, "2")
			s.eventually(func() bool { return !strings.Contains(statustest.Inspect(t, s.address), namesFail) })
		})
	}
}

func TestARollbackFinishesAfterAMoveThatHasCrashed(t *testing.T) {
	t.Parallel()
	onEachSystem(t, 1, func(t *testing.T, s site) {
		paused := s.start(onSale, onFunded)
		paused.put(sale{"A1", 1}, funded{"a", 1})
		require.NoError(t, viewdb.With(s.address, func(db viewdb.DB) error {
			return db.State().MarkAside(t.Context(), s.Name, []string{"sales", "wallets"})
		}))

		s.raw(0, "sold", `{"Seat":"A2","Customer":1}`, seatLock("A2"))
		require.ErrorContains(t, paused.ends(), "are aside")
		s.execAll("ALTER TABLE sales RENAME TO waltz_aside_sales")

		require.Equal(t, []string{"A1|1", "A2|1"}, s.start(onSale, onFunded).rows(2, allSales))
	})
}

func TestAFencedReleaseDoesNotTakeTheNamesBack(t *testing.T) {
	t.Parallel()
	s := newSite(t, "sqlite", 1)
	require.NoError(t, s.start(onSale).stop())
	next := s.version(2)
	next.Fence = 1
	next.start(onSale).put(sale{"A1", 1})
	const count = "SELECT count(*) FROM sales"
	s.follows(s.address, count, "1")

	_, err := service.Open(t.Context(), s.Options, onSale)

	require.ErrorIs(t, err, service.ErrFenced)
	require.Contains(t, answer(t, s.address, count), "no such table")
}

func TestThePlanFailsWhileTheTablesAreAside(t *testing.T) {
	t.Parallel()
	s := newSite(t, "sqlite", 1)
	require.NoError(t, s.start(onSale).stop())
	require.NoError(t, viewdb.With(s.address, func(db viewdb.DB) error {
		return db.State().MarkAside(t.Context(), s.Name, []string{"sales"})
	}))
	s.execAll("ALTER TABLE sales RENAME TO waltz_aside_sales")

	require.Regexp(t, "nothing is checked: .* are aside.* NOT OK", s.planText(onSale))

	require.NoError(t, service.Migrate(t.Context(), s.Options, onSale))
	require.True(t, s.deployPlan(onSale).OK())
}
