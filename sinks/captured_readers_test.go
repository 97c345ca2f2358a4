package sinks

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/test/poll"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

// newWatched returns a sink whose view progress tells how far it is.
func newWatched(t *testing.T, db, views string, tables ...string) *audited {
	a := newAudited(t, db, views+"\n  - { view: progress, sql: SELECT count(*) AS n FROM ticks }\n")
	a.source.exec(append(tables, "CREATE TABLE ticks (id serial PRIMARY KEY)")...)
	return a
}

// commit runs a transaction in the source, and waits until readers see it.
func (a *audited) commit(statements string) {
	a.Helper()
	a.source.exec(statements + "; INSERT INTO ticks DEFAULT VALUES")
	want := a.source.column("SELECT count(*) FROM ticks")[0]
	poll.Eventually(a, func() bool { return a.answer("SELECT n FROM progress") == want }, time.Minute, 10*time.Millisecond)
}

// answer returns the only column of a query in the target, or its error.
func (a *audited) answer(query string) string {
	rows, err := sqltable.Strings(a.Context(), sqltable.Standard(a.target.pool), 1, query)
	if err != nil {
		return err.Error()
	}
	return strings.Trim(strings.ReplaceAll(fmt.Sprint(rows), "] [", " "), "[]")
}

func TestUnstorableValueBreaksOnlyItsViews(t *testing.T) {
	testrun.Long(t)
	testrun.Also(testrun.OnMySQL)
	onDatabases(t, func(t *testing.T, db string) {
		if strings.HasPrefix(db, "postgres") {
			return
		}
		var wide strings.Builder
		for i := range 45 {
			fmt.Fprintf(&wide, ", c%d varchar(50)", i)
		}
		a := newWatched(t, db, `
  - { view: priced, materialized: true, sql: SELECT id FROM items WHERE price > 0 }
  - { view: above, materialized: true, sql: SELECT count(*) AS id FROM priced }
  - { view: sorted, sql: SELECT id FROM items WHERE price > 0 ORDER BY price DESC }
  - { view: dated, sql: SELECT count(due) AS id FROM items }
  - { view: counted, sql: SELECT count(*) AS id FROM days }
  - { view: spelled, sql: SELECT * FROM words }
  - { view: whole, sql: SELECT * FROM wide }`,
			"CREATE TABLE items (id int PRIMARY KEY, price numeric, due date) PARTITION BY RANGE (id)",
			"CREATE TABLE low PARTITION OF items FOR VALUES FROM (0) TO (10)", "CREATE TABLE high PARTITION OF items FOR VALUES FROM (10) TO (20)",
			"CREATE TABLE days (day date PRIMARY KEY)", "CREATE TABLE wide (id int PRIMARY KEY"+wide.String()+")",
			"CREATE TABLE words (word text PRIMARY KEY, u uuid, b bytea, f bool, t timestamptz, r real, c char(2))",
			"INSERT INTO items VALUES (1, 1, '2026-01-01'), (2, 'NaN', '2026-01-01')")
		wantBroken := func(want ...string) {
			t.Helper()
			var broken []string
			for _, view := range []string{"priced", "above", "sorted", "dated", "counted"} {
				if answer := a.answer("SELECT id FROM " + view + " WHERE id = 99"); answer != "" {
					require.Regexp(t, "view_reads_unstorable_value|this view is broken", answer)
					broken = append(broken, view)
				}
			}
			require.Equal(t, want, broken)
		}
		a.start()
		wantBroken("priced", "above", "sorted")
		versions, err := a.sink.Versions(t.Context())
		require.NoError(t, err)
		assert.Regexp(t, `sorted broken column "price" of table "public.items"[^}]* key "2"`, fmt.Sprint(versions[0].Materialized))

		a.commit("ALTER TABLE wide ALTER id TYPE bigint") // the next version inherits the list
		wantBroken("priced", "above", "sorted")
		a.commit("UPDATE items SET price = (10 / 3.0) * (7 / 9.0) WHERE id = 2; INSERT INTO days VALUES ('infinity'), ('-infinity')")
		wantBroken("counted")
		assert.Equal(t, "2 1", a.answer("SELECT id FROM sorted"))
		assert.Equal(t, "2", a.answer("SELECT id FROM above"))
		a.commit("DELETE FROM days WHERE day = 'infinity'; INSERT INTO items VALUES (3, 1, 'infinity'), (11, 1e40, NULL)")
		wantBroken("priced", "above", "sorted", "dated", "counted")
		a.commit("TRUNCATE days; DELETE FROM items WHERE id = 3")
		wantBroken("priced", "above", "sorted")
		a.commit("DROP TABLE high")
		wantBroken()
		if !strings.HasPrefix(db, "sqlite") {
			a.commit("INSERT INTO words VALUES (repeat('é', 721))")
			assert.Contains(t, a.answer("SELECT word FROM spelled"), "view_reads_unstorable_value")
			a.commit("UPDATE words SET word = 'short'")
			assert.Equal(t, "short", a.answer("SELECT word FROM spelled"))
		}
		a.wantRight(a.verify(nil))
	})
}

func TestDefaultPrivilegesOpenNoRowsUnderRowSecurity(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	a := newWatched(t, servers.PostgreSQL(t).NewDatabase(t), `
  - { view: notes, materialized: true, sql: 'SELECT note, count(DISTINCT id) AS n FROM secrets GROUP BY 1' }`,
		"CREATE TABLE secrets (id int PRIMARY KEY, note text)", "INSERT INTO secrets VALUES (1, 'hidden')", "ALTER TABLE secrets ENABLE ROW LEVEL SECURITY")
	a.target.exec("ALTER DEFAULT PRIVILEGES GRANT ALL ON TABLES TO PUBLIC")
	warnings := func() string {
		preview, err := a.sink.Preview(t.Context(), nil)
		require.NoError(t, err)
		all, err := preview.Rights(t.Context())
		require.NoError(t, err)
		return strings.Join(all, "\n")
	}
	const open = `SELECT relname FROM pg_class WHERE relname ~ 'secrets|^notes|^progress|_[0-9a-f]{12}' AND relkind IN ('r', 'v')
		AND has_table_privilege('public', oid, 'SELECT')`
	assert.Empty(t, warnings())
	a.start()
	assert.Equal(t, "progress", a.answer(open))
	a.commit("ALTER TABLE secrets ALTER id TYPE bigint")
	assert.Equal(t, "progress", a.answer(open))
	assert.Empty(t, warnings())

	a.commit("ALTER TABLE ticks ENABLE ROW LEVEL SECURITY")
	_, revoke, _ := strings.Cut(warnings(), "run there: ")
	require.Regexp(t, `__ticks, .*__ticks__v\d, progress FROM PUBLIC`, revoke)
	a.target.exec(revoke)
	a.commit("ALTER TABLE ticks ALTER id TYPE bigint")
	assert.Empty(t, warnings())
}

func TestStatusShowsAnIndexBuild(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	a := newWatched(t, servers.PostgreSQL(t).NewDatabase(t), "")
	a.start()
	table := a.answer("SELECT tablename FROM pg_tables WHERE tablename LIKE '%ticks__v1'")
	old, err := sqltable.BeginSnapshot(t.Context(), a.target.pool, sqldialect.PostgreSQL)
	require.NoError(t, err)
	require.NoError(t, old.QueryRow("SELECT 1").Scan(new(int)))
	var build sync.WaitGroup
	defer build.Wait()
	defer old.Rollback()
	build.Go(func() { a.answer("CREATE INDEX CONCURRENTLY ON " + table + " (id)") })
	poll.Eventually(t, func() bool {
		versions, err := a.sink.Versions(t.Context())
		return err == nil && strings.HasPrefix(versions[0].IndexBuilds[table], "waiting for old snapshots")
	}, time.Minute, 10*time.Millisecond)
}
