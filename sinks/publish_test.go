package sinks

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net/url"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/sinks/internal/givenlog"
	"github.com/waltz-log/waltz/sinks/internal/rules"
	"github.com/waltz-log/waltz/waltz"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

// report is a database with a sink and its readers. The log has one sale, of 5.
type report struct {
	*testing.T
	db   string
	pool *sql.DB
}

func newReport(t *testing.T, db string) report {
	pool, err := sqldb.Open(db)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, pool.Close()) })
	return report{t, db, pool}
}

func onReports(t *testing.T, test func(r report)) {
	testrun.Also(testrun.OnMySQL, testrun.OnPostgreSQL)
	t.Parallel()
	onDatabases(t, func(t *testing.T, db string) { test(newReport(t, db)) })
}

func onAnyReport(t *testing.T, test func(r report)) {
	testrun.Also(testrun.OnMySQL, testrun.OnPostgreSQL)
	t.Parallel()
	onAnyDatabase(t, func(t *testing.T, db string) { test(newReport(t, db)) })
}

func onServers(t *testing.T, test func(r report)) {
	testrun.Also(testrun.OnMySQL)
	onEachServer(t, test)
}

// onCountingServers is for tests that count the rows which a server reads. It leaves MySQL out, whose
// counts for the same statements vary with the other work of the server: they include the rows of its
// data dictionary, which it reads when a table has left its caches.
func onCountingServers(t *testing.T, test func(r report)) {
	onEachServer(t, func(r report) {
		if r.on("mysql") && dbtest.IsMySQL() { // the run on another PostgreSQL may have MySQL, too
			r.Skip("MySQL also counts the rows of its data dictionary")
		}
		test(r)
	})
}

func onEachServer(t *testing.T, test func(r report)) {
	testrun.Also(testrun.OnPostgreSQL)
	t.Parallel()
	server := map[string]func(testing.TB) *dbtest.Server{"postgresql": servers.PostgreSQL, "mariadb": servers.MariaDB}
	for _, system := range dbtest.Systems() {
		if system != "sqlite" {
			t.Run(system, func(t *testing.T) { test(newReport(t, server[system](t).NewDatabase(t))) })
		}
	}
}

func (r report) on(kind string) bool { return strings.HasPrefix(r.db, kind) }

// sink returns a version whose table sales has the columns shop and those of effects. derived has
// views as "name: SQL".
func (r report) sink(version int, effects string, derived ...string) *Sink {
	r.Helper()
	var views []string
	for _, d := range derived {
		name, query, _ := strings.Cut(d, ": ")
		views = append(views, fmt.Sprintf("{ view: %s, sql: %q }", name, query))
	}
	s, err := Parse("sales.yaml", fmt.Appendf(nil, `
sink: sales
version: %d
source: { record: { shop: text(20), n: int64 } }
target: %q
views: [{ table: sales, key: { shop: d.shop }, %s }]
derived: [%s]
`, version, r.db, effects, strings.Join(views, ", ")), Options{})
	require.NoError(r, err)
	return s
}

const (
	plainSum = "add: { amount: d.n }"
	tenfold  = "add: { amount: d.n * 10 }"
	widened  = "add: { fee: '1', amount: d.n * 10 }" // a new column before the old one
	renamed  = "add: { gross: d.n * 10 }"
	summed   = "summed: SELECT sum(amount) AS amount FROM sales"
)

func oneSale() [][]waltz.Committed { return given(`{"shop":"north","n":5}`) }

// build applies the log.
func (r report) build(s *Sink) *Sink {
	r.Helper()
	_, err := runAll(r.T, s, oneSale(), applier.Options{})
	require.NoError(r, err)
	return s
}

// start opens a sink, and closes it again.
func (r report) start(s *Sink) error {
	v, err := s.OpenLog(r.Context(), givenlog.New(oneSale(), nil), applier.Options{})
	if err != nil {
		return err
	}
	return v.Close()
}

func (r report) exec(statements ...string) {
	r.Helper()
	require.NoError(r, sqldb.Exec(r.Context(), r.db, statements...))
}

// ask returns the rows of a query as text, or "error: " and the error.
func (r report) ask(query string) string {
	rows, err := r.pool.QueryContext(r.Context(), query)
	if err != nil {
		return "error: " + err.Error()
	}
	defer rows.Close()
	columns, err := rows.Columns()
	require.NoError(r, err)
	var all []string
	for rows.Next() {
		cells, to := make([]string, len(columns)), make([]any, len(columns))
		for i := range cells {
			to[i] = &cells[i]
		}
		require.NoError(r, rows.Scan(to...))
		all = append(all, strings.Join(cells, " "))
	}
	if err := rows.Err(); err != nil {
		return "error: " + err.Error()
	}
	return strings.Join(all, ", ")
}

// views returns the names of all views in the database, except for those of the progress.
func (r report) views() string {
	const others = " NOT LIKE 'waltz_progress_%' ORDER BY 1"
	switch {
	case r.on("sqlite"):
		return r.ask("SELECT name FROM sqlite_schema WHERE type = 'view' AND name" + others)
	case r.on("postgres"):
		return r.ask("SELECT viewname FROM pg_views WHERE schemaname = 'public' AND viewname" + others)
	}
	return r.ask("SELECT table_name FROM information_schema.views WHERE table_schema = database() AND table_name" + others)
}

// user creates a user with privileges on all tables, and returns its name and its connection.
func (r report) user(privileges string) (string, report) {
	name, password, tables := fmt.Sprint("user", rand.Uint32()), "IDENTIFIED BY", "*"
	if r.on("postgres") {
		password, tables = "PASSWORD", "ALL TABLES IN SCHEMA public"
	}
	r.exec(fmt.Sprintf("CREATE USER %s %s 'secret'", name, password))
	if privileges != "" {
		r.exec(fmt.Sprintf("GRANT %s ON %s TO %s", privileges, tables, name))
	}
	address, err := url.Parse(r.db)
	require.NoError(r, err)
	address.User = url.UserPassword(name, "secret")
	return name, newReport(r.T, address.String())
}

// owner is like user, for one who may create tables and views.
func (r report) owner() (string, report) {
	name, as := r.user("ALL")
	if r.on("postgres") {
		r.exec("GRANT CREATE ON SCHEMA public TO " + name)
	}
	return name, as
}

func TestEditsOfDerivedViews(t *testing.T) {
	onReports(t, func(r report) {
		const twice = "twice: WITH s AS (SELECT amount FROM summed) SELECT 2 * amount AS amount FROM s; -- it's ours"
		r.build(r.sink(1, plainSum, summed, twice))
		require.Equal(r, "10", r.ask("SELECT * FROM twice"))

		r.build(r.sink(1, plainSum, "summed: SELECT ';' AS note, max(amount) + 1 AS amount FROM sales -- more", twice))
		require.Equal(r, "; 6", r.ask("SELECT * FROM summed"))
		require.Equal(r, "12", r.ask("SELECT * FROM twice"))

		r.build(r.sink(1, plainSum, "other: SELECT shop FROM sales"))
		require.Equal(r, "other, sales", r.views())

		r.exec("DROP VIEW other")
		s := r.build(r.sink(1, plainSum, "other: SELECT shop FROM sales"))
		require.Equal(r, "north", r.ask("SELECT * FROM other"), "a view that is missing comes back")

		require.NoError(r, s.DropAll(r.Context()))
		require.Empty(r, r.views())
	})
}

// Processes that start together, at first and after an edit, don't take each other's views for a stranger's.
func TestStartsAtTheSameTime(t *testing.T) {
	onReports(t, func(r report) {
		for _, derived := range [][]string{{summed}, {summed, "more: SELECT amount FROM summed"}} {
			ended := make(chan error)
			for range 4 {
				s := r.sink(1, plainSum, derived...)
				go func() { ended <- r.start(s) }()
			}
			require.NoError(r, errors.Join(<-ended, <-ended, <-ended, <-ended))
		}
		require.Equal(r, "more, sales, summed", r.views())
	})
}

// Before its tables exist, the database can check SQL on columns of every type.
func TestDerivedSQLOnEveryType(t *testing.T) {
	onReports(t, func(r report) {
		r.exec("CREATE TABLE other (id int)") // so that SQLite has a file
		s, err := Load("testdata/everything.yaml", Options{DB: r.db})
		require.NoError(r, err)
		for _, table := range s.Tables() {
			s.spec.rules.Derived = append(s.spec.rules.Derived, rules.Derived{Name: "all_" + table, SQL: "SELECT * FROM " + table})
		}
		require.NoError(r, s.Check(r.Context(), 1))
		require.NoError(r, s.Check(r.Context(), 4))
	})
}

// SQL that the database refuses changes nothing, at the first start, in an edit and in a new version.
func TestWrongSQLChangesNothing(t *testing.T) {
	testrun.Long(t)
	onReports(t, func(r report) {
		refused := func(s *Sink, view string) {
			r.Helper()
			require.ErrorContains(r, s.Check(r.Context(), 1), "refuses the SQL view "+view)
			require.ErrorContains(r, r.start(s), "refuses the SQL view "+view)
		}
		const typo = "summed: SELECT typo FROM sales"
		r.exec("CREATE TABLE shops (name varchar(20))", "INSERT INTO shops VALUES ('north')")
		refused(r.sink(1, tenfold, typo), "summed")
		require.Empty(r, r.views())

		const joined = "joined: SELECT name, amount FROM shops JOIN sales ON shop = name"
		first := r.sink(1, plainSum, summed, joined)
		require.NoError(r, first.Check(r.Context(), 1))
		r.build(first)
		refused(r.sink(1, plainSum, typo, joined), "summed")
		refused(r.sink(1, plainSum, "summed: SELECT * FROM summed", joined), "summed")
		refused(r.sink(1, plainSum, "left_over: SELECT * FROM summed"), "left_over")
		require.ErrorContains(r, r.start(r.sink(1, plainSum, "left_over: SELECT count(*) AS n FROM summed")), "summed")
		refused(r.sink(2, renamed, summed), "summed")
		require.NoError(r, r.sink(2, renamed, "summed: SELECT gross FROM sales").Check(r.Context(), 1))
		r.build(r.sink(2, renamed))
		require.ErrorContains(r, r.sink(2, renamed, summed).Promote(r.Context()), "refuses the SQL view summed")

		require.Equal(r, "joined, sales, summed", r.views())
		require.Equal(r, "5", r.ask("SELECT * FROM summed"))
		require.Equal(r, "north 5", r.ask("SELECT * FROM joined"))
	})
}

// The tests of a file run on SQLite, also if its SQL views are for another database.
func TestTestsLeaveForeignSQLAlone(t *testing.T) {
	s, err := Parse("days.yaml", []byte(`
sink: days
source: { record: { n: int64 } }
target: postgres://localhost/reports
views: [{ table: days, key: { n: d.n }, set: { at: tx.time } }]
derived: [{ view: months, sql: "SELECT date_trunc('month', at) AS month FROM days" }]
tests: [{ name: one, given: [{ data: { n: 5 } }], expect: { days: [{ n: 5 }] } }]
`), Options{})
	require.NoError(t, err)
	results, err := s.Test(t.Context(), TestOptions{})
	require.NoError(t, err)
	require.True(t, results[0].OK, results[0].Failure)
}

func TestTestsSayThatSQLiteCannotReadAReport(t *testing.T) {
	s, err := Parse("days.yaml", []byte(`
sink: days
source: { record: { n: int64 } }
target: mysql://localhost/reports
views: [{ table: days, key: { n: d.n }, set: { at: tx.time } }]
derived: [{ view: recent, materialized: true, sql: "SELECT count(*) AS n FROM days WHERE at > utc_timestamp() - INTERVAL 30 DAY" }]
tests: [{ name: one, given: [{ data: { n: 5 } }], expect: { days: [{ n: 5 }] } }]
`), Options{})
	require.NoError(t, err)
	results, err := s.Test(t.Context(), TestOptions{})
	require.NoError(t, err)
	require.Contains(t, results[0].Failure, "the tests run on SQLite, so give --db")
}

// The database is the judge of the forms of SQL: each gives the same after a promotion as after a first start.
func TestFormsOfDerivedSQL(t *testing.T) {
	forms := []string{
		summed,
		"nested: SELECT * FROM (WITH s AS (SELECT amount FROM summed) SELECT * FROM s) AS inner_query",
		"counted: WITH RECURSIVE up(n) AS (SELECT amount FROM nested UNION ALL SELECT n + 1 FROM up WHERE n < 52) SELECT max(n) AS n FROM up",
		"shadow: /* with; */ WITH summed AS (SELECT amount + 1 AS amount FROM sales) SELECT amount FROM summed",
		"aliased: SELECT fee AS summed, count(*) FROM sales GROUP BY fee",
		"united: SELECT n FROM counted UNION ALL SELECT amount FROM shadow ORDER BY 1",
		"ranked: SELECT upper(shop) AS shop, rank() OVER (ORDER BY amount) AS place FROM sales WHERE shop LIKE 'n%'",
	}
	onReports(t, func(r report) {
		seen := func() (all []string) {
			for _, form := range forms {
				name, _, _ := strings.Cut(form, ":")
				all = append(all, r.ask("SELECT * FROM "+name))
			}
			return all
		}
		second := r.build(r.sink(2, widened, forms...))
		want := seen()
		require.Equal(r, []string{"50", "50", "52", "51", "1 1", "51, 52", "NORTH 1"}, want)
		require.NoError(r, second.DropAll(r.Context()))
		r.build(r.sink(1, renamed, "summed: SELECT gross FROM sales"))
		require.NoError(r, r.build(second).Promote(r.Context()))
		require.Equal(r, want, seen())
	})
}

func TestDerivedViewsMayNameTheSchema(t *testing.T) {
	onReports(t, func(r report) {
		schema := "main"
		if r.on("postgres") {
			schema = "public"
		} else if r.on("mysql") {
			schema = r.ask("SELECT database()")
		}
		all := fmt.Sprintf("everything: SELECT '%s.sales' AS name, s.* FROM %[1]s.sales AS s", schema)
		r.build(r.sink(1, plainSum, all))
		require.NoError(r, r.build(r.sink(2, widened, all)).Promote(r.Context()))
		require.Equal(r, schema+".sales north 1 50", r.ask("SELECT * FROM everything"))
	})
}

func TestOnlyOwnNamesAreReplaced(t *testing.T) {
	onReports(t, func(r report) {
		other := counter(r.T, r.db, "earliest", 1, "")
		r.build(other)
		first := r.build(r.sink(1, plainSum, summed))
		r.exec("CREATE VIEW mine AS SELECT 4711 AS n", "CREATE TABLE sales__v3 (shop int)")
		for _, s := range []*Sink{
			r.sink(1, plainSum, "mine: SELECT 1 AS n"), r.sink(2, plainSum, "mine: SELECT 1 AS n"),
			r.sink(1, plainSum, "totals: SELECT 1 AS n"), r.sink(2, plainSum, "totals: SELECT 1 AS n"), r.sink(3, plainSum),
		} {
			require.ErrorContains(r, s.Check(r.Context(), 1), "SINK030")
			require.ErrorContains(r, r.start(s), "SINK030")
		}

		second := r.build(r.sink(2, tenfold, "later: SELECT 1 AS n"))
		r.exec("CREATE VIEW later AS SELECT 4712 AS n")
		require.ErrorContains(r, second.Promote(r.Context()), "SINK030")
		require.NoError(r, r.sink(2, tenfold).Promote(r.Context()))
		r.exec("CREATE VIEW summed AS SELECT 4713 AS n")
		_, err := first.Back(r.Context())
		require.ErrorContains(r, err, "SINK030")
		require.NoError(r, first.DropAll(r.Context()))
		require.Equal(r, "4711 4712 4713 5", r.ask("SELECT mine.n, later.n, summed.n, total FROM mine, later, summed, totals"))
	})
}

// On PostgreSQL, the sink can't change what belongs to a reader. It still can add a column.
func TestViewsOfOtherOwners(t *testing.T) {
	testrun.Also(testrun.OnPostgreSQL)
	t.Parallel()
	admin := newReport(t, servers.PostgreSQL(t).NewDatabase(t))
	_, r := admin.owner()
	r.build(r.sink(1, plainSum))
	admin.exec("CREATE VIEW dashboard AS SELECT amount FROM sales")
	require.NoError(t, r.build(r.sink(2, widened)).Promote(t.Context()))
	require.Equal(t, "north 50 1 50", admin.ask("SELECT * FROM sales, dashboard"))
	third := r.build(r.sink(3, tenfold))
	require.ErrorContains(t, third.Promote(t.Context()), "the view dashboard")
	admin.exec("DROP VIEW dashboard", "CREATE MATERIALIZED VIEW copied AS SELECT fee FROM sales")
	require.ErrorContains(t, third.Promote(t.Context()), "materialized view copied depends on view sales")
	require.ErrorContains(t, third.DropAll(t.Context()), "materialized view copied")

	require.NoError(t, admin.build(admin.sink(4, widened)).Promote(t.Context()))
	require.Equal(t, "50", r.ask("SELECT amount FROM sales"), "the owner of the view reads a table that another user has built")
}

func TestPrivilegesStayExactly(t *testing.T) {
	testrun.Also(testrun.OnPostgreSQL)
	t.Parallel()
	r := newReport(t, servers.PostgreSQL(t).NewDatabase(t))
	owner, asOwner := r.owner()
	lead, asLead := r.user("")
	narrow, _ := r.user("")
	barred, _ := r.user("")
	r.build(asOwner.sink(1, plainSum, summed))
	r.exec("GRANT SELECT ON sales TO "+lead+" WITH GRANT OPTION", "GRANT SELECT (shop) ON sales TO "+narrow, "GRANT SELECT ON summed TO PUBLIC",
		"REVOKE DELETE ON sales FROM "+owner, "ALTER DEFAULT PRIVILEGES GRANT SELECT ON TABLES TO "+barred,
		"ALTER VIEW sales SET (security_barrier)", "COMMENT ON VIEW sales IS 'by shop'", "COMMENT ON COLUMN sales.shop IS 'its name'")
	asLead.exec("GRANT SELECT (amount) ON sales TO " + narrow)
	const describe = `SELECT concat_ws(' ', relname, relowner::regrole, reloptions, obj_description(oid), col_description(oid, 1),
		ARRAY(SELECT a::text FROM unnest(relacl) AS a ORDER BY 1), ARRAY(SELECT attname || attacl::text FROM pg_attribute WHERE attrelid = oid AND attacl IS NOT NULL ORDER BY 1))
		FROM pg_class WHERE relname IN ('sales', 'summed') ORDER BY relname`
	want := r.ask(describe)
	require.Contains(t, want, narrow+"=r/"+lead)
	for i, s := range []*Sink{
		r.sink(1, plainSum, summed, "more: SELECT 1 AS one"), r.sink(2, tenfold, summed), r.sink(3, widened, "summed: SELECT shop FROM sales"),
	} {
		require.NoError(t, r.build(s).Promote(t.Context()))
		require.Equal(t, want, r.ask(describe), "step %d", i)
	}
	require.Equal(t, "north 1 50", asLead.ask("SELECT * FROM sales"))
}

func TestCommentsOnPostgreSQL(t *testing.T) {
	t.Parallel()
	r := newReport(t, servers.PostgreSQL(t).NewDatabase(t))
	r.build(r.sink(1, plainSum+`, columns: { amount: { type: int64, comment: "the shop's \\ $$" } }`))
	for _, name := range []string{"sales__v1", "sales"} {
		require.Equal(t, `the shop's \ $$`, r.ask("SELECT col_description('"+name+"'::regclass, 2)"))
	}
}

// A start needs no privilege to migrate tables that are up to date. Those of a later release are refused.
func TestRegistryOfALaterRelease(t *testing.T) {
	onServers(t, func(r report) {
		r.build(r.sink(1, plainSum, summed))
		_, limited := r.user("SELECT, INSERT, UPDATE, DELETE")
		require.NoError(r, r.start(limited.sink(1, plainSum, summed)))

		r.exec("INSERT INTO waltz_migrations (version_id, is_applied) VALUES (1000, true)")
		require.ErrorContains(r, r.start(r.sink(1, plainSum, summed)), "upgrade the program")
		require.ErrorContains(r, r.sink(1, plainSum).Promote(r.Context()), "upgrade the program")
	})
}

// A database of an earlier release lacks the view of the progress. A user who can't create it starts all the same.
func TestProgressViewIsOptional(t *testing.T) {
	onServers(t, func(r report) {
		r.build(r.sink(1, plainSum, summed))
		r.exec("DROP VIEW waltz_progress_sales")
		_, limited := r.user("SELECT, INSERT, UPDATE, DELETE")
		reader, asReader := r.user("")
		r.exec("GRANT SELECT ON summed TO " + reader)
		require.NoError(r, r.start(limited.sink(1, plainSum, summed)))
		r.exec("DROP TABLE waltz_schema_lock")
		require.NoError(r, r.start(limited.sink(1, plainSum, summed)))
		require.NoError(r, r.sink(1, plainSum, summed).Promote(r.Context()))
		if !r.on("postgres") {
			r.exec("GRANT SELECT ON waltz_progress_sales TO " + reader)
		}
		require.Equal(r, "1 0", asReader.ask("SELECT version, high_water_mark FROM waltz_progress_sales"))
	})
}

func TestExternalTablesNeedNoDDL(t *testing.T) {
	onServers(t, func(r report) {
		r.build(counter(r.T, r.db, "earliest", 1, "")) // for the tables of Waltz
		r.exec("DROP TABLE waltz_schema_lock")         // the SQL of waltz migrate sql has none
		execute(r.T, r.db, migrationOf(r.T, r.sink(1, plainSum, summed), 1))
		_, limited := r.user("SELECT, INSERT, UPDATE, DELETE")
		s := limited.sink(1, plainSum, summed)
		s.spec.file.Target.Tables.Value = "external"
		require.NoError(r, s.Check(r.Context(), 1))
		require.NoError(r, r.build(s).Pause(r.Context(), true))
		require.Equal(r, "5", r.ask("SELECT * FROM summed"))
	})
}

// warnings is a logger that passes on its lines.
type warnings chan string

func (w warnings) Write(line []byte) (int, error) {
	select {
	case w <- string(line):
	default:
	}
	return len(line), nil
}

func (w warnings) logger() *slog.Logger {
	return slog.New(slog.NewTextHandler(w, &slog.HandlerOptions{Level: slog.LevelWarn}))
}

// longReader reads a view in a transaction that stays open. It returns the words that name it.
func (r report) longReader(view string) (who string, end func() error) {
	tx, err := r.pool.BeginTx(r.Context(), nil)
	require.NoError(r, err)
	id := "concat('connection ', connection_id(), ' ')"
	if r.on("postgres") {
		id = "concat('process ', pg_backend_pid(), ' ')"
	}
	require.NoError(r, tx.QueryRowContext(r.Context(), "SELECT "+id+", amount FROM "+view).Scan(&who, new(string)))
	return who, tx.Commit
}

// While a reader's transaction stays open, other readers go on, and the change says whom it waits for.
func TestLongReaderDoesNotStopOthers(t *testing.T) {
	onServers(t, func(r report) {
		r.build(r.sink(1, plainSum, summed))
		second, said := r.build(r.sink(2, widened, summed)), make(warnings, 1)
		second.spec.db.log = said.logger()
		who, end := r.longReader("sales")
		r.build(r.sink(1, plainSum, summed, "more: SELECT shop FROM sales")) // it changes no view that is in use

		promoted := make(chan error, 1)
		go func() { promoted <- second.Promote(r.Context()) }()
		for waiting := false; !waiting; {
			require.Equal(r, "5 5", r.ask("SELECT sales.amount, summed.amount FROM sales, summed"))
			select {
			case line := <-said:
				require.Contains(r, line, who)
				waiting = true
			case err := <-promoted:
				r.Fatalf("promote has ended: %v", err)
			default:
			}
		}
		require.NoError(r, end())
		require.NoError(r, <-promoted)
		require.Equal(r, "50 50", r.ask("SELECT sales.amount, summed.amount FROM sales, summed"))
	})
}

// A reader that takes the views in another order than the change does is not ended as a deadlock.
func TestReaderIsNoVictimOfADeadlock(t *testing.T) {
	onServers(t, func(r report) {
		r.build(r.sink(1, plainSum, summed))
		second := r.build(r.sink(2, tenfold, summed))
		tx, err := r.pool.BeginTx(r.Context(), nil)
		require.NoError(r, err)
		require.NoError(r, tx.QueryRowContext(r.Context(), "SELECT amount FROM sales").Scan(new(string)))
		promoted := make(chan error, 1)
		go func() { promoted <- second.Promote(r.Context()) }()
		waiting := "SELECT count(*) FROM information_schema.processlist WHERE db = database() AND state LIKE 'Waiting for%lock' AND info LIKE 'RENAME%'"
		if r.on("postgres") {
			waiting = "SELECT count(*) FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'"
		}
		require.Eventually(r, func() bool { return r.ask(waiting) != "0" }, readersWait, readersPause/200)
		var amount string
		require.NoError(r, tx.QueryRowContext(r.Context(), "SELECT amount FROM summed").Scan(&amount))
		require.Equal(r, "5", amount)
		require.NoError(r, tx.Commit())
		require.NoError(r, <-promoted)
	})
}

// A sink that runs goes on applying while its edit waits for a reader.
func TestRunAppliesWhileAnEditWaits(t *testing.T) {
	onServers(t, func(r report) {
		c := waltztest.New(r.T, 1).Client()
		appendNumbers(r.T, c, 1)
		s := counter(r.T, r.db, "earliest", 1, "\nderived: [{ view: old, sql: SELECT total AS amount FROM totals }]")
		catchUp(r.T, s, c)
		_, end := r.longReader("old")
		appendNumbers(r.T, c, 2)

		s = counter(r.T, r.db, "earliest", 1, "\nderived: [{ view: new, sql: SELECT total AS amount FROM totals }]")
		ctx, stop := context.WithCancel(r.Context())
		opened := make(chan View, 1)
		var running sync.WaitGroup
		defer running.Wait()
		defer stop()
		running.Go(func() {
			defer close(opened)
			if err := s.Run(ctx, applier.FromClient(c), applier.Options{}, func(v View) { opened <- v }); err != nil {
				r.Error(err)
			}
		})
		v := <-opened
		require.NotNil(r, v)
		require.NoError(r, v.WaitFor(ctx, 0, 1))
		require.Equal(r, "3", r.ask("SELECT * FROM old"))
		require.NoError(r, end())
		require.Eventually(r, func() bool { return r.views() == "new, totals" }, 2*readersWait, readersPause/20)
	})
}
