package sinks

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/url"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/pressly/goose/v3"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/migrations"
	"github.com/waltz-log/waltz/sinks/internal/rules"
	"github.com/waltz-log/waltz/waltz"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

// counter is a sink that counts transactions. Its tables have another name for each start.
func counter(t *testing.T, db, start string, version int, more string) *Sink {
	t.Helper()
	s, err := Parse("counter.yaml", fmt.Appendf(nil, `
sink: counter
version: %d
source: { record: { n: int64 }, start: %s }
target: %q
views:
  - table: totals
    key: { all: '"all"' }
    add: { total: d.n }
    %s
`, version, start, db, more), Options{})
	require.NoError(t, err)
	return s
}

// catchUp applies everything that is in the log.
func catchUp(t *testing.T, s *Sink, c *waltz.Client) {
	t.Helper()
	v, err := s.Open(t.Context(), c, applier.Options{})
	require.NoError(t, err)
	defer func() { require.NoError(t, v.Close()) }()
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- v.Run(ctx) }()
	for p := range c.Partitions() {
		end, err := c.HighWaterMark(t.Context(), waltz.Partition(p))
		require.NoError(t, err)
		require.NoError(t, v.WaitFor(t.Context(), waltz.Partition(p), end))
	}
	stop()
	require.NoError(t, <-ended)
}

func total(t *testing.T, s *Sink) string {
	t.Helper()
	rows, err := s.Rows(t.Context(), "totals")
	require.NoError(t, err)
	if len(rows.Rows) == 0 {
		return "none"
	}
	return rows.Rows[0][1].Text
}

// seen returns the total that readers see.
func seen(t *testing.T, db string) (total string) {
	t.Helper()
	pool, err := sqldb.Open(db)
	require.NoError(t, err)
	require.NoError(t, pool.QueryRowContext(t.Context(), "SELECT total FROM totals").Scan(&total))
	require.NoError(t, pool.Close())
	return total
}

func appendNumbers(t *testing.T, c *waltz.Client, all ...int) {
	t.Helper()
	for i, n := range all {
		_, err := c.Append(t.Context(), waltz.Partition(i%c.Partitions()), waltz.Transaction{Header: 1, Data: fmt.Appendf(nil, `{"n":%d}`, n)})
		require.NoError(t, err)
	}
}

// A new version begins where its file says. It does not begin there again after a restart.
func TestStart(t *testing.T) {
	testrun.Also(testrun.OnMySQL, testrun.OnPostgreSQL)
	onDatabases(t, func(t *testing.T, db string) {
		c := waltztest.New(t, 2).Client()
		appendNumbers(t, c, 1, 2, 4, 8)
		for i, start := range []string{"earliest", "1", "latest"} {
			s := counter(t, db, start, i+1, "")
			catchUp(t, s, c)
			appendNumbers(t, c, 16, 0)
			catchUp(t, s, c)
			if i > 0 {
				require.ErrorIs(t, s.Promote(t.Context()), ErrIncomplete, "readers would lose the first transactions")
				require.NoError(t, s.PromoteIncomplete(t.Context()))
			}
			require.Equal(t, []string{"31", "44", "16"}[i], total(t, s), "start %s", start)
		}
	})
}

// Other rules need another version. It is built beside the old one, and readers see one of them.
func TestNewVersion(t *testing.T) {
	testrun.Also(testrun.OnMySQL, testrun.OnPostgreSQL)
	onDatabases(t, func(t *testing.T, db string) {
		c := waltztest.New(t, 2).Client()
		appendNumbers(t, c, 1, 2)
		first := counter(t, db, "earliest", 1, "")
		catchUp(t, first, c)

		changed := counter(t, db, "earliest", 1, "when: d.n > 1")
		_, err := changed.Open(t.Context(), c, applier.Options{})
		require.ErrorContains(t, err, "SINK050")
		require.Equal(t, "3", total(t, first))

		second := counter(t, db, "earliest", 2, "count: transactions")
		_, err = second.Rows(t.Context(), "totals")
		require.ErrorContains(t, err, "no version 2 of sink counter, only 1: waltz sink rebuild")
		appendNumbers(t, c, 4)
		catchUp(t, second, c)
		require.Equal(t, "3", seen(t, db))
		require.Equal(t, "7", total(t, second))
		appendNumbers(t, c, 1)
		catchUp(t, first, c)
		require.ErrorIs(t, second.Promote(t.Context()), ErrBehind)
		catchUp(t, second, c)
		require.NoError(t, second.Promote(t.Context()))
		require.NoError(t, second.Promote(t.Context()), "it can be repeated")
		rows, err := second.Rows(t.Context(), "totals")
		require.NoError(t, err)
		require.Equal(t, [][]Cell{{{Text: "all"}, {Text: "8"}, {Text: "4"}}}, rows.Rows)

		version, err := second.Back(t.Context())
		require.NoError(t, err)
		require.Equal(t, 1, version)
		require.Equal(t, "8", seen(t, db))
		require.ErrorContains(t, second.Drop(t.Context(), 1), "promote another version first")
		require.NoError(t, second.Drop(t.Context(), 2))
		versions, err := first.Versions(t.Context())
		require.NoError(t, err)
		require.Len(t, versions, 1)
		require.True(t, versions[0].Shown && versions[0].Same)
	})
}

// What verify finds has its key and both values.
func TestVerify(t *testing.T) {
	onDatabases(t, func(t *testing.T, db string) {
		c := waltztest.New(t, 2).Client()
		appendNumbers(t, c, 1, 2)
		s := counter(t, db, "earliest", 1, "")
		catchUp(t, s, c)
		checks, err := s.Verify(t.Context(), c, 10)
		require.NoError(t, err)
		require.Equal(t, []Verified{{Check: "all transactions", Wrong: []string{}}, {Check: "table totals", Rows: 1, Wrong: []string{}}}, checks)

		pool, err := sqldb.Open(db)
		require.NoError(t, err)
		defer func() { require.NoError(t, pool.Close()) }()
		_, err = pool.ExecContext(t.Context(), "UPDATE totals__v1 SET total = total + 9 WHERE total IN (1, 3)")
		require.NoError(t, err)
		checks, err = s.Verify(t.Context(), c, 10)
		require.NoError(t, err)
		require.Equal(t, []string{`row (all="all") has total=12 instead of 3`}, checks[1].Wrong)
	})
}

// A target with external tables creates none. Its tables come from the migration that it prints.
func TestExternalTables(t *testing.T) {
	onDatabases(t, func(t *testing.T, db string) {
		c := waltztest.New(t, 2).Client()
		appendNumbers(t, c, 1, 2)
		s := counter(t, db, "earliest", 1, "")
		s.spec.file.Target.Tables.Value = "external"
		_, err := s.Open(t.Context(), c, applier.Options{})
		require.ErrorContains(t, err, "waltz sink plan --format goose")
		require.ErrorContains(t, s.Check(t.Context(), 2), "SINK040")

		migration, err := s.Migration(2)
		require.NoError(t, err)
		up, down, _ := strings.Cut(migration, "\n-- +goose Down\n")
		execute(t, db, strings.TrimPrefix(up, "-- +goose Up\n"))
		catchUp(t, s, c)
		require.Equal(t, "3", total(t, s))
		require.NoError(t, s.Promote(t.Context())) // this adds the view of the progress
		execute(t, db, down)
		_, err = s.Rows(t.Context(), "totals")
		require.Error(t, err)
		// Nothing is left that reads Waltz's tables, so their migrations can go down, too.
		execute(t, db, "DROP TABLE waltz_sinks;\nALTER TABLE waltz_high_water_marks DROP COLUMN stamp")
	})
}

// A pipeline checks a migration by running it up, down and up, before any sink has created Waltz's tables.
func TestTheMigrationOfExternalTablesGoesDownBeforeTheFirstStart(t *testing.T) {
	onDatabases(t, func(t *testing.T, db string) {
		s := counter(t, db, "earliest", 1, "")
		s.spec.file.Target.Tables.Value = "external"
		migration, err := s.Migration(1)
		require.NoError(t, err)

		pool, err := sqldb.Open(db)
		require.NoError(t, err)
		defer pool.Close()
		dialect := map[string]goose.Dialect{"sqlite": goose.DialectSQLite3, "postgres": goose.DialectPostgres, "mysql": goose.DialectMySQL}[db[:strings.Index(db, ":")]]
		if dialect == goose.DialectSQLite3 { // it has no conditional statements
			m, err := migrations.New(pool, migrations.SQLite, migrations.Options{})
			require.NoError(t, err)
			_, err = m.Up(t.Context())
			require.NoError(t, err)
		}
		pipeline, err := goose.NewProvider(dialect, pool, fstest.MapFS{"00001_sink.sql": {Data: []byte(migration)}})
		require.NoError(t, err)
		downAndUp := func() {
			_, err := pipeline.Down(t.Context())
			require.NoError(t, err)
			_, err = pipeline.Up(t.Context())
			require.NoError(t, err)
		}
		_, err = pipeline.Up(t.Context())
		require.NoError(t, err)

		// The second time, the way down must also remove the marks, or the new tables would stay empty.
		c := waltztest.New(t, 1).Client()
		appendNumbers(t, c, 1, 2)
		for range 2 {
			downAndUp()
			catchUp(t, s, c)
			require.Equal(t, "3", total(t, s))
		}
	})
}

// Tables of one's own that would give wrong values are refused before anything is written.
func TestExternalTablesThatDoNotFit(t *testing.T) {
	wrong := []struct{ only, old, with, want string }{
		{"", "PRIMARY KEY (*all*)", "PRIMARY KEY (*all*, *total*)", "SINK042 its primary key must be (all)"},
		{"", "*total* ", "*sum* ", "SINK040 there is no column total"},
		{"sqlite", "*total* INTEGER", "*total* TEXT", "SINK041 column total has type TEXT, want INTEGER"},
		{"sqlite", "*all* TEXT", "*all* TEXT COLLATE NOCASE", "SINK042 its primary key must be (all)"},
		{"sqlite", "*waltz_partition* INTEGER NOT NULL", "*waltz_partition* INTEGER", "SINK041 column waltz_partition must be NOT NULL"},
		{"postgres", "*total* bigint", "*total* text", "SINK041 column total has type text, want bigint"},
		{"postgres", "*total* bigint NOT NULL DEFAULT 0", "*total* bigint NOT NULL", "SINK041 column total has no DEFAULT"},
		{"postgres", "*price* numeric(9,2)", "*price* numeric(9,1)", "SINK041 column price has type numeric(9,1), want numeric(9,2)"},
		{"postgres", "*seen* timestamptz", "*seen* timestamptz(3)", "SINK041 column seen has type timestamp(3) with time zone, want timestamptz"},
		{"postgres", "*all* text COLLATE *C*", "*all* text", "SINK041 column all has collation default, want C"},
		{"postgres", "CREATE TABLE *totals", "CREATE UNLOGGED TABLE *totals", "SINK044"},
		{"mysql", "*total* bigint", "*total* varchar(9)", "SINK041 column total has type varchar(9), want bigint"},
		{"mysql", "*seen* datetime(6)", "*seen* datetime", "SINK041 column seen has type datetime, want datetime(6)"},
		{"mysql", "PRIMARY KEY (*all*)", "PRIMARY KEY (*all*), UNIQUE (*total*)", "SINK042 it has another unique key (total)"},
		{"mysql", "PRIMARY KEY (*all*)", "PRIMARY KEY (*all*(10))", "SINK042 its primary key must be (all)"},
		{"mysql", "*all* varchar(255)", "*all* varchar(255) COLLATE utf8mb4_general_ci", "SINK041 column all has collation utf8mb4_general_ci"},
	}
	onDatabases(t, func(t *testing.T, db string) {
		s, err := Parse("own.yaml", fmt.Appendf(nil, `
sink: own
source: { record: { n: int64, price: "decimal(9,2)" } }
target: { db: %q, tables: external }
views: [{ table: totals, partitions: exclusive, key: { all: '"all"' }, add: { total: d.n }, set: { price: d.price, seen: tx.time } }]
`, db), Options{})
		require.NoError(t, err)
		d, err := dialectOf(db)
		require.NoError(t, err)
		quote := strings.NewReplacer("*", d.Quote("")[:1])
		up := migrationOf(t, s, 2)
		for _, w := range wrong {
			if !strings.HasPrefix(db, w.only) {
				continue
			}
			changed := strings.Replace(up, quote.Replace(w.old), quote.Replace(w.with), 1)
			require.NotEqual(t, up, changed, w.old)
			changed, _, _ = strings.Cut(changed, "DROP VIEW") // the table is enough
			execute(t, db, changed)
			require.ErrorContains(t, s.Check(t.Context(), 2), w.want)
			execute(t, db, "DROP TABLE totals__v1")
		}
		execute(t, db, up)
		require.NoError(t, s.Check(t.Context(), 2))
	})
}

// migrationOf returns the part of a migration that creates the tables.
func migrationOf(t *testing.T, s *Sink, partitions int) string {
	t.Helper()
	migration, err := s.Migration(partitions)
	require.NoError(t, err)
	up, _, _ := strings.Cut(migration, "\n-- +goose Down\n")
	return strings.TrimPrefix(up, "-- +goose Up\n")
}

// The tables that the migration creates are those that the sink needs, with every type of column.
func TestMigrationFits(t *testing.T) {
	onDatabases(t, func(t *testing.T, db string) {
		for _, partitions := range []int{1, 4} {
			s, err := Load("testdata/everything.yaml", Options{DB: db})
			require.NoError(t, err)
			s.spec.file.Target.Tables.Value = "external"
			s.spec.rules.Version = partitions
			execute(t, db, migrationOf(t, s, partitions))
			require.NoError(t, s.Check(t.Context(), partitions))
		}
	})
}

func execute(t *testing.T, db, script string) {
	t.Helper()
	pool, err := sqldb.Open(db)
	require.NoError(t, err)
	for _, q := range strings.Split(script, ";\n") {
		if strings.TrimSpace(q) != "" {
			_, err := pool.ExecContext(t.Context(), q)
			require.NoError(t, err, q)
		}
	}
	require.NoError(t, pool.Close())
}

// A name that readers use belongs to one sink, and never to a table or a view of somebody else.
func TestNamesBelongToOneSink(t *testing.T) {
	onAnyDatabase(t, func(t *testing.T, db string) {
		c := waltztest.New(t, 1).Client()
		execute(t, db, "CREATE TABLE mine (id int);\nCREATE VIEW other AS SELECT id FROM mine")
		catchUp(t, counter(t, db, "earliest", 1, ""), c)
		for name, derived := range map[string]string{"mine": "new", "other": "new", "totals": "new", "new": "totals"} {
			s, err := Parse("second.yaml", fmt.Appendf(nil, `
sink: second
source: { record: { n: int64 } }
target: %q
views: [{ table: %s, key: { n: d.n } }]
derived: [{ view: %s, sql: SELECT 1 AS one }]
`, db, name, derived), Options{})
			require.NoError(t, err)
			_, err = s.Open(t.Context(), c, applier.Options{})
			require.ErrorContains(t, err, "SINK030", name)
		}
	})
}

// The SQL views of a file can change without a new version.
func TestDerivedViewsChange(t *testing.T) {
	onDatabases(t, func(t *testing.T, db string) {
		c := waltztest.New(t, 1).Client()
		appendNumbers(t, c, 1, 2)
		s := counter(t, db, "earliest", 1, "")
		catchUp(t, s, c)
		s.spec.rules.Derived = append(s.spec.rules.Derived, rules.Derived{Name: "twice", SQL: "SELECT 2 * total AS total FROM totals"})
		catchUp(t, s, c)
		rows, err := s.Rows(t.Context(), "twice")
		require.NoError(t, err)
		require.Equal(t, [][]Cell{{{Text: "6"}}}, rows.Rows)
	})
}

// Promoting a version keeps the rights on its tables. The other databases keep them by themselves.
func TestPromoteKeepsGrants(t *testing.T) {
	testrun.Also(testrun.OnPostgreSQL)
	db := servers.PostgreSQL(t).NewDatabase(t)
	c := waltztest.New(t, 1).Client()
	catchUp(t, counter(t, db, "earliest", 1, ""), c)
	execute(t, db, "GRANT SELECT ON totals TO PUBLIC")
	second := counter(t, db, "earliest", 2, "count: transactions")
	catchUp(t, second, c)
	require.NoError(t, second.Promote(t.Context()))
	execute(t, db, "DO $$ BEGIN ASSERT (SELECT count(*) = 1 FROM information_schema.table_privileges WHERE table_name = 'totals' AND grantee = 'PUBLIC'); END $$")
}

// A table that a crash would empty, or that can't roll back, would no longer fit its mark (I7). Each start
// refuses it, whoever has created the table, and prints a statement that helps.
func TestTablesMustSurviveACrash(t *testing.T) {
	for harm, db := range map[string]string{
		"SET UNLOGGED": servers.PostgreSQL(t).NewDatabase(t),
		"MODIFY `all` varchar(9) NOT NULL, ENGINE=MyISAM": servers.MariaDB(t).NewDatabase(t), // its keys must be short
	} {
		c := waltztest.New(t, 1).Client()
		s := counter(t, db, "earliest", 1, "")
		catchUp(t, s, c)
		execute(t, db, "ALTER TABLE totals__v1 "+harm)
		require.ErrorContains(t, s.Check(t.Context(), 1), "SINK044")
		_, err := s.Open(t.Context(), c, applier.Options{})
		require.ErrorContains(t, err, "SINK044")
		execute(t, db, err.Error()[strings.Index(err.Error(), "ALTER TABLE"):])
		catchUp(t, s, c)
	}
}

// A sink with tables of one's own needs no right to create or drop them. It warns of too few rights and of
// too many.
func TestRights(t *testing.T) {
	user := fmt.Sprint("sink", rand.Uint32())
	for _, c := range []struct{ db, password, tables string }{
		{servers.PostgreSQL(t).NewDatabase(t), "PASSWORD 'secret'", "ALL TABLES IN SCHEMA public"},
		{servers.MariaDB(t).NewDatabase(t), "IDENTIFIED BY 'secret'", "*"},
	} {
		external := func(db string) *Sink {
			s := counter(t, db, "earliest", 1, "")
			s.spec.file.Target.Tables.Value = "external"
			return s
		}
		warnings := func(s *Sink) string {
			require.NoError(t, s.Check(t.Context(), 1))
			all, err := s.Rights(t.Context())
			require.NoError(t, err)
			return strings.Join(all, "\n")
		}
		log, owner := waltztest.New(t, 1).Client(), external(c.db)
		execute(t, c.db, migrationOf(t, owner, 1))
		catchUp(t, owner, log)
		require.Contains(t, warnings(owner), "SINK043 this user may drop the table")

		execute(t, c.db, fmt.Sprintf("CREATE USER %s %s;\nGRANT SELECT ON %s TO %[1]s", user, c.password, c.tables))
		address, err := url.Parse(c.db)
		require.NoError(t, err)
		address.User = url.UserPassword(user, "secret")
		s := external(address.String())
		_, missing, _ := strings.Cut(warnings(s), "grant it ")
		require.Equal(t, "INSERT, UPDATE, DELETE", missing)

		execute(t, c.db, fmt.Sprintf("GRANT %s ON %s TO %s", missing, c.tables, user))
		require.Empty(t, warnings(s))
		appendNumbers(t, log, 1, 2)
		catchUp(t, s, log)
		require.Equal(t, "3", total(t, s))
	}
}

// Back returns to the version that readers saw last, also if an earlier one was promoted from a machine
// whose clock is an hour ahead.
func TestBackWithAWrongClock(t *testing.T) {
	onAnyDatabase(t, func(t *testing.T, db string) {
		c := waltztest.New(t, 1).Client()
		first := counter(t, db, "earliest", 1, "")
		catchUp(t, first, c)
		execute(t, db, "UPDATE waltz_sinks SET shown_at = shown_at + 3600000")
		for version := 2; version <= 3; version++ {
			next := counter(t, db, "earliest", version, "")
			catchUp(t, next, c)
			require.NoError(t, next.Promote(t.Context()))
		}
		version, err := first.Back(t.Context())
		require.NoError(t, err)
		require.Equal(t, 2, version)
	})
}

// Verify says what to do if the marks don't fit the log.
func TestVerifyNeedsTheMarksOfItsLog(t *testing.T) {
	c, other := waltztest.New(t, 2).Client(), waltztest.New(t, 1).Client()
	appendNumbers(t, c, 1, 2)
	s := counter(t, "sqlite://"+t.TempDir()+"/reports.db", "earliest", 1, "")
	catchUp(t, s, c)
	_, err := s.Verify(t.Context(), other, 1)
	require.ErrorContains(t, err, "2 and not 1: verify it with that log")
	_, err = s.Open(t.Context(), other, applier.Options{})
	require.Error(t, err, "to run the sink would not help")
	_, err = s.Verify(t.Context(), c, 1)
	require.NoError(t, err)

	s = counter(t, s.DB(), "earliest", 2, "")
	_, err = opener{spec: s.spec, log: applier.FromClient(c)}.install(t.Context(), s.spec.layout(sqldialect.SQLite, 2), nil) // then the process dies
	require.NoError(t, err)
	_, err = s.Verify(t.Context(), c, 1)
	require.ErrorContains(t, err, "waltz sink run creates it")
	catchUp(t, s, c)
	_, err = s.Verify(t.Context(), c, 1)
	require.NoError(t, err)
}
