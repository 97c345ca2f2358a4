package sinks

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/test/poll"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

func TestTypesOfASourceGrow(t *testing.T) {
	testrun.Long(t)
	testrun.Also(testrun.OnMySQL, testrun.OnPostgreSQL)
	onDatabases(t, func(t *testing.T, db string) {
		a := newAudited(t, db, `
  - { view: by_state, materialized: true, sql: "SELECT state, name, sum(price) AS total, max(n) AS n FROM item GROUP BY 1, 2" }
  - { view: items, sql: SELECT * FROM item }
`)
		a.source.exec(`CREATE TYPE state AS ENUM ('new', 'paid'); CREATE DOMAIN checked AS state;
			CREATE TABLE item (state state PRIMARY KEY, next checked, past state[], name varchar(3), price numeric(3,2), seen timestamp(0), n int);
			INSERT INTO item VALUES ('new', 'paid', '{}', 'a', 1.5, '2026-01-01', 0)`)
		a.start()
		a.target.exec("CREATE VIEW dashboard AS SELECT * FROM by_state WHERE state <> 'paid'")
		rounds := 0
		migrate := func(wantVersion int, statements ...string) {
			t.Helper()
			rounds++
			a.source.exec(append(statements, fmt.Sprint("UPDATE item SET n = ", rounds))...)
			poll.EventuallyWithT(t, func(c *assert.CollectT) {
				var n int
				assert.NoError(c, a.target.pool.QueryRowContext(t.Context(), "SELECT min(n) FROM dashboard").Scan(&n))
				assert.Equal(c, rounds, n)
			}, 2*time.Minute, 20*time.Millisecond)
			const query = "SELECT name FROM %s WHERE state <> 'paid' ORDER BY length(name)"
			require.Equal(t, a.source.column(fmt.Sprintf(query, "item")), a.target.column(fmt.Sprintf(query, "dashboard")))
			if wantVersion != 0 {
				require.Equal(t, []string{fmt.Sprint(wantVersion)}, a.target.column("SELECT max(version) FROM waltz_sinks"))
			}
		}
		migrate(1, "ALTER TYPE state ADD VALUE 'held' BEFORE 'paid'", "ALTER TYPE state ADD VALUE 'it''s' AFTER 'paid'",
			"INSERT INTO item (state, next, past, name) VALUES ('held', 'it''s', '{new,held}', 'bb')")
		if a.target.dialect == sqldialect.PostgreSQL {
			require.Equal(t, []string{"{new,held,paid,it's}"}, a.target.column("SELECT DISTINCT enum_range(state)::text FROM dashboard"))
		}
		migrate(1, "ALTER TYPE state RENAME TO status",
			"ALTER TABLE item ALTER name TYPE varchar(50), ALTER price TYPE numeric(9,2), ALTER seen TYPE timestamp(3)",
			"UPDATE item SET name = name || ' is longer', price = 12345.67, seen = '2026-01-01 00:00:00.123'")
		migrate(0, "ALTER TABLE item ALTER name TYPE text, ALTER price TYPE numeric",
			"UPDATE item SET name = (SELECT string_agg(md5(g::text), '') FROM generate_series(1, 200) g) WHERE state = 'new'")
		status, _ := a.sink.spec.live.capturerStatus()
		require.EqualValues(t, 1, status.CopiesStarted)
		a.wantRight(a.verify(nil))

		migrate(0, "ALTER TYPE status RENAME VALUE 'held' TO 'stopped'; ALTER TABLE item ALTER n TYPE bigint")
		require.ElementsMatch(t, []string{"new", "stopped"}, a.target.column("SELECT state FROM dashboard"))
	})
}

func TestOneDeployAddsALabelAndAViewThatNamesIt(t *testing.T) {
	testrun.Also(testrun.OnPostgreSQL)
	t.Parallel()
	const views = "\n  - { view: chosen, materialized: true, sql: SELECT id FROM item WHERE state = '%s' }"
	a := newAudited(t, servers.PostgreSQL(t).NewDatabase(t), fmt.Sprintf(views, "new"))
	a.source.exec("CREATE TYPE state AS ENUM ('new'); CREATE TABLE item (id int PRIMARY KEY, state state)")
	log := applier.FromClient(waltztest.New(t, 1).Client())
	stop := a.startOn(log)
	stop()
	a.source.exec("ALTER TYPE state ADD VALUE 'held'", "INSERT INTO item VALUES (1, 'held')")
	a.sink = a.target.sink(fmt.Sprintf("\nsink: %s\nsource: { postgres: %q }\nderived:"+views, a.sink.Name(), a.source.address, "held"))
	a.startOn(log)
	poll.EventuallyWithT(t, func(c *assert.CollectT) {
		assert.NoError(c, a.target.pool.QueryRowContext(t.Context(), "SELECT id FROM chosen").Scan(new(int)))
	}, 2*time.Minute, 20*time.Millisecond)
}
