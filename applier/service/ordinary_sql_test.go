package service_test

import (
	"context"
	"database/sql"
	"fmt"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/internal/anydb"
	"github.com/waltz-log/waltz/applier/mysql"
	"github.com/waltz-log/waltz/applier/postgres"
	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/service/reports"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

type (
	titled     struct{ ID, Title string }
	plainTitle struct{ Title string }
	humanTitle struct {
		Title string `waltz:"human"`
	}
	indexedTitle struct {
		Title string `waltz:"index"`
	}
)

// titles returns a program with the table titles. An empty title deletes its row.
func titles[R plainTitle | humanTitle | indexedTitle](indexes ...service.IndexSQL) []service.Event {
	table := service.NewTable[string, R]("titles")
	for _, definition := range indexes {
		table.SQLIndex("search", definition)
	}

	return []service.Event{service.Apply("titled", func(w *service.Writes, e titled) {
		if e.Title == "" {
			table.Delete(w, e.ID)
		} else {
			table.Put(w, e.ID, R(plainTitle{e.Title}))
		}
	}, table)}
}

func (r *running) queryError(query string) error {
	return r.Read(r.t.Context(), func(ctx context.Context, v service.View) error {
		return v.QueryRow(ctx, query).Scan(new(any))
	})
}

func TestANewVersionFindsOtherTablesButNoOldOnes(t *testing.T) {
	onEachSystem(t, 1, func(t *testing.T, s site) {
		s.after(append(titles[plainTitle](), onFunded), titled{"a", "old"})
		s.execAll("CREATE TABLE teams (wallets integer)", "INSERT INTO teams VALUES (7)", "CREATE VIEW all_teams AS SELECT * FROM teams",
			"CREATE VIEW listed AS SELECT title FROM teams, titles", "CREATE VIEW relisted AS SELECT * FROM listed")

		next := s.version(2).start(titles[plainTitle]()...)
		next.put(titled{"a", "new"})

		for range 20 { // each connection is used again
			require.Equal(t, []string{"new|7"}, next.rows(2, "SELECT title, wallets FROM titles, teams"))
		}
		require.Equal(t, []string{"7"}, next.rows(1, "SELECT all_teams.wallets FROM all_teams"))
		for _, old := range []string{"wallets", "listed", "relisted"} {
			require.ErrorContains(t, next.queryError("SELECT count(*) FROM teams, "+old), "."+old)
		}

		err := next.Read(t.Context(), func(ctx context.Context, v service.View) error {
			const query = "SELECT count(*) FROM wallets"
			if native, is := v.Native().(*postgres.Snapshot); is {
				return native.QueryRow(ctx, query).Scan(new(int))
			}
			return v.Native().(anydb.StandardHandle).QueryRowContext(ctx, query).Scan(new(int))
		})
		require.ErrorContains(t, err, "wallets")
	})
}

func TestANewVersionFindsExtensions(t *testing.T) {
	testrun.Also(testrun.OnPostgreSQL)
	for _, route := range []string{"direct", "pooled"} {
		t.Run(route, func(t *testing.T) {
			t.Parallel()
			s := newSite(t, "postgresql", 1)
			s.execAll("CREATE EXTENSION pg_trgm")
			if server := servers.PostgreSQL(t); route == "pooled" {
				s.Database = postgres.At(strings.Replace(s.address, server.Addr(), dbtest.PgBouncer(t, server, "transaction").Addr(), 1))
			}
			gin := service.IndexSQL{PostgreSQL: "USING gin (title gin_trgm_ops)"}
			gist := service.IndexSQL{PostgreSQL: "USING gist (title gist_trgm_ops)"}
			s.after(titles[plainTitle](), titled{"a", "dragons"})

			s.version(2).after(titles[plainTitle](gin))
			next := s.version(2).start(titles[plainTitle](gin, gist)...)

			require.Equal(t, []string{"a"}, next.rows(1, "SELECT id FROM titles WHERE title % 'dragon' AND similarity(title, 'dragon') > 0.3"))
			require.Equal(t, []string{"public_v2", "public_v2"}, s.sql("SELECT schemaname FROM pg_indexes WHERE indexdef LIKE '%trgm%'"))
		})
	}
}

var titleSearch = service.IndexSQL{
	PostgreSQL: "USING gin (to_tsvector('english', title)) WHERE id <> ';'",
	MySQL:      "FULLTEXT (title) -- for MATCH",
	SQLite:     "(lower(title)) WHERE id <> ';'",
}

func TestAnIndexInSQLIsAddedBesideTheServingRelease(t *testing.T) {
	onEachSystem(t, 1, func(t *testing.T, s site) {
		old := s.start(titles[plainTitle]()...)
		old.put(titled{"a", strings.Repeat("long ", 100)})
		indexed := titles[plainTitle](titleSearch, service.IndexSQL{MySQL: "(title(40))"})
		require.Contains(t, s.findingsAt("change", indexed...), "an SQL index on titles")

		s.refuses("add the index titles_search", titles[plainTitle](service.IndexSQL{PostgreSQL: "(typo)", MySQL: "(typo)", SQLite: "(typo)"})...)
		s.after(indexed, titled{"b", "new"})

		require.Empty(t, s.findingsAt("change", indexed...), "the catalog has the indexes")
		require.NotContains(t, s.version(2).findingsAt("warning", titles[plainTitle]()...), "by hand")
		old.put(titled{"c", "old"})
		s.after(titles[plainTitle](), titled{"d", "rolled back"})
	})
}

func TestMistakesInIndexesAndTagsAreRefused(t *testing.T) {
	s := onSQLite(t, 1)
	for _, text := range []string{"UNIQUE (title)", "(title), ADD UNIQUE (title)", "(title); SELECT 1", "CREATE INDEX a ON titles (title)"} {
		s.refuses("for MySQL, want only what follows", titles[plainTitle](service.IndexSQL{MySQL: text})...)
	}

	keyed := service.NewTable[humanTitle, wallet]("keyed")
	s.refuses("keys are compared byte by byte", service.Apply("titled", func(*service.Writes, titled) {}, keyed))

	report := service.NewReport[plainTitle]("distinct_titles", reports.Select("SELECT title FROM titles GROUP BY title"))
	s.refuses("titles.title, which has the tag human", append(titles[humanTitle](), report.Event())...)
}

func TestAPlanNamesWhatANewVersionWouldLose(t *testing.T) {
	onEachSystem(t, 1, func(t *testing.T, s site) {
		s.after(titles[plainTitle](), titled{"a", strings.Repeat("x", 301)}, titled{ID: "a"})
		s.execAll("CREATE INDEX search ON titles (id)")
		reader := fmt.Sprint("reader", time.Now().UnixNano())
		if s.system != "sqlite" {
			s.execAll("CREATE USER "+reader, "GRANT SELECT (title) ON titles TO "+reader)
		}
		next := s.version(2)

		warnings := next.findingsAt("warning", titles[plainTitle]()...)

		require.Contains(t, warnings, "lacks the index search")
		require.Equal(t, s.system != "sqlite", strings.Contains(warnings, reader), warnings)
		require.NotContains(t, next.findingsAt("warning", titles[plainTitle](titleSearch)...), "lacks the index")
		require.Regexp(t, `transaction 0:0 fails: .*titles "a": column title: .*255`, next.findingsAt("refusal", titles[indexedTitle]()...))
	})
}

func TestTextForPeopleIsSearchedInAllAlphabets(t *testing.T) {
	onEachSystem(t, 1, func(t *testing.T, s site) {
		if s.system == "postgresql" {
			require.Contains(t, s.findingsAt("warning", titles[humanTitle]()...), "knows only the letters A to Z")
			name := s.sql("SELECT current_database()")[0] + "_unicode"
			s.execAll("CREATE DATABASE " + name + " TEMPLATE template0 LOCALE 'C.UTF-8'")
			s.Database = postgres.At(servers.PostgreSQL(t).URL(name))
		}
		old := s.start(titles[plainTitle]()...)
		old.put(titled{"a", "Über"}, titled{"b", "привет"}, titled{"c", "100%"})
		if s.system != "sqlite" {
			s.planAndStartRefuse("titles.title has the tag human, but was created without it", titles[humanTitle]()...)
		}

		counted := service.NewReport[struct{ N int64 }]("counted", reports.Select("SELECT count(*) AS n FROM titles"))
		next := s.version(2).start(append(titles[humanTitle](), counted.Event())...)
		next.put()
		next.put(titled{"b", "Привет"})

		for condition, want := range map[string]string{
			"title ILIKE '%über%'":                          "Über",
			"title ILIKE concat('%', 'ВЕТ') AND id = 'b'":   "Привет",
			"lower(title) = lower('ÜBER')":                  "Über",
			"upper(title) = 'ПРИВЕТ'":                       "Привет",
			`title ILIKE '%\%'`:                             "100%",
			"title NOT ILIKE '%!%' ESCAPE '!' AND id > 'a'": "Привет",
		} {
			require.Equal(t, []string{want}, next.rows(1, "SELECT title FROM titles WHERE "+condition), condition)
		}
		require.Equal(t, []string{"a"}, old.rows(1, "SELECT id FROM titles WHERE title ILIKE '%BER'"))
		if s.system == "sqlite" || s.system == "postgresql" {
			require.Empty(t, old.rows(1, "SELECT id FROM titles WHERE title ILIKE 'über' OR lower(title) = 'über'"))
		}
	})
}

func TestLocksBesideALaterVersionDoNotStopItsStart(t *testing.T) {
	t.Parallel()
	testrun.Also(testrun.OnPostgreSQL)
	s := newSite(t, "postgresql", 1)
	s.after(titles[plainTitle](), titled{"a", "old"})
	s.execAll("CREATE TABLE teams (n integer)", "CREATE VIEW all_teams AS SELECT * FROM teams", "CREATE VIEW seven AS SELECT 7")
	s.version(2).after(titles[plainTitle]())
	s.execAll("ALTER DATABASE " + s.sql("SELECT current_database()")[0] + " SET lock_timeout = '200ms'")

	startWithLockOn := func(table string) (r *running) {
		require.NoError(t, sqldb.With(s.address, func(db *sql.DB) error {
			tx, err := db.BeginTx(t.Context(), nil)
			require.NoError(t, err)
			defer func() { _ = tx.Rollback() }()

			_, err = tx.ExecContext(t.Context(), "SET LOCAL lock_timeout = 0; LOCK TABLE "+table)
			r = s.version(2).start(titles[plainTitle]()...)
			return err
		}))
		return r
	}

	complete := startWithLockOn("teams")
	require.Equal(t, []string{"7"}, complete.rows(1, "SELECT * FROM seven"))
	require.NoError(t, complete.stop())

	alone := startWithLockOn(viewstate.StatementsTable)
	require.Contains(t, alone.said.String(), "queries find only the tables of this version")
	require.Equal(t, []string{"old"}, alone.rows(1, "SELECT title FROM titles"))
}

func TestANewVersionWarnsOfAViewThatItMayNotInspect(t *testing.T) {
	t.Parallel()
	testrun.Also(testrun.OnMySQL)
	s := newSite(t, "mariadb", 1)
	u, err := url.Parse(s.address)
	require.NoError(t, err)
	user := "app_" + strings.TrimPrefix(u.Path, "/")
	u.User = url.UserPassword(user, "p")
	s.execAll("CREATE VIEW seven AS SELECT 7 AS n", "CREATE USER "+user+" IDENTIFIED BY 'p'", "GRANT SELECT, INSERT, UPDATE, DELETE ON *.* TO "+user)
	s.version(2).after(titles[plainTitle]())
	s.Database = mysql.At(u.String())

	require.Regexp(t, "SQL view seven.*SHOW VIEW", s.version(2).start(titles[plainTitle]()...).said.String())

	s.execAll("GRANT SHOW VIEW ON seven TO " + user)
	require.Equal(t, []string{"7"}, s.version(2).start(titles[plainTitle]()...).rows(1, "SELECT n FROM seven"))
}

func TestMySQLBuildsAnIndexOnAnExpression(t *testing.T) {
	t.Parallel()
	testrun.Also(testrun.OnMySQL)
	s := newSite(t, "mariadb", 1)
	s.after(titles[plainTitle](), titled{"a", "old"})
	indexed := titles[plainTitle](service.IndexSQL{MySQL: "((lower(id)))"}, service.IndexSQL{MySQL: "(id, (length(title)))"})

	if !strings.Contains(s.sql("SELECT version()")[0], "MariaDB") { // MariaDB has no such indexes
		s.after(indexed, titled{"b", "added"})
		s.emptied().after(indexed, titled{"c", "created"})
	}

	require.Contains(t, s.findingsAt("warning", titles[plainTitle](service.IndexSQL{MySQL: "((upper(id)))"})...), "nobody can write")
	require.NotContains(t, s.findingsAt("warning", titles[plainTitle](service.IndexSQL{MySQL: "(id, title(9))"})...), "nobody can write")
}

func TestAReportOnFormerTextForPeopleNeedsANewVersion(t *testing.T) {
	t.Parallel()
	testrun.Also(testrun.OnMySQL)
	s := newSite(t, "mariadb", 1)
	report := service.NewReport[plainTitle]("distinct_titles", reports.Select("SELECT title FROM titles GROUP BY title"))
	reporting := append(titles[plainTitle](), report.Event())
	s.after(titles[humanTitle](), titled{"a", "x"}, titled{"b", "X"})
	s.after(titles[plainTitle]())

	s.planAndStartRefuse("titles.title still ignores case", reporting...)

	require.Empty(t, s.version(2).findingsAt("refusal", reporting...))
}
