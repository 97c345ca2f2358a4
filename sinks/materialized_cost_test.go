package sinks

import (
	"context"
	"database/sql"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/memlog"
	"github.com/waltz-log/waltz/applier/mysql"
	"github.com/waltz-log/waltz/applier/postgres"
	"github.com/waltz-log/waltz/internal/lab/bench"
	"github.com/waltz-log/waltz/internal/matview/upkeep"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/sinks/internal/rules"
	"github.com/waltz-log/waltz/sinks/internal/tables"
)

// pattern is a view of the stock tables, and the databases on which lint warns of its cost.
type pattern struct {
	view   string
	warned string // such as "mysql postgres"
	only   string // the database that has this SQL, or ""
}

const everywhere = "mysql postgres"

// patterns has the SQL that the manual describes. In the data, g, born and items.note each have two
// values, so their groups grow with the tables. All other columns are about unique.
var patterns = []pattern{
	// Filters and joins.
	{view: "filtered: SELECT id AS id, upper(name) AS name FROM items WHERE n > 3"},
	{view: "sums: SELECT t.n AS n, sum(i.price * p.n) AS total, avg(i.n) AS mean FROM parts p JOIN items i USING (id) JOIN tags t ON t.name = i.name GROUP BY t.n"},
	{view: "outer_join: SELECT p.born AS born, count(i.id) AS n FROM items i RIGHT JOIN parts p ON i.n = p.n GROUP BY p.born"},
	{view: "by_text: SELECT a.name AS name FROM tags a JOIN tags b ON b.note = a.note"},
	{view: "by_expression: SELECT a.id AS id FROM items a JOIN parts b ON b.n + 1 = a.n"},
	{view: "by_keys: SELECT t.g AS g, count(*) AS n FROM items i, parts p, tags t WHERE t.g = i.g AND p.id = i.id AND p.name = t.name GROUP BY t.g"},
	{view: "by_either: SELECT i.id AS id FROM items i, parts p WHERE i.n = p.n AND i.g = 0 OR p.n = i.n AND p.price > 1"},
	{view: "by_range: SELECT i.id AS id, t.name AS name FROM items i JOIN tags t ON t.g = i.g AND t.n BETWEEN i.n - 2 AND i.n + 2"},
	{view: "by_range_alone: SELECT i.id AS id, p.id AS other FROM items i JOIN parts p ON p.n BETWEEN i.n - 1 AND i.n + 1"},
	{view: "full_join: SELECT i.id AS id, t.name AS name FROM items i FULL JOIN tags t ON t.n = i.n", only: "postgres"},
	{view: "partners: SELECT t.g AS g, count(DISTINCT i.note) AS notes, max(i.id) AS high FROM tags t LEFT JOIN items i ON i.n = t.n GROUP BY t.g"},
	{view: "elements: SELECT i.id AS id, e AS e FROM items i, unnest(ARRAY[i.g, i.n]) AS e", only: "postgres"},
	{view: "by_element: SELECT t.name AS name FROM items i, unnest(ARRAY[i.id, i.n]) AS e JOIN tags t ON t.n = e", only: "postgres"},
	{view: "by_order: SELECT i.id AS id, p.id AS other FROM items i JOIN parts p ON p.n > i.n", warned: everywhere},

	// Groups.
	{view: "filtered_sums: SELECT g AS g, sum(CASE WHEN n > 3 THEN price END) AS total FROM items GROUP BY g HAVING count(*) > 1"},
	{view: "ends: SELECT g AS g, min(n) AS low, max(note) AS note, count(DISTINCT n) AS kinds, sum(DISTINCT n) AS total FROM tags GROUP BY g"},
	{view: "named_ends: SELECT lower(note) AS note, max(n) AS high FROM items GROUP BY lower(note)"},
	{view: "whole: SELECT max(id) AS high, count(*) AS n FROM items"},
	{view: "floats: SELECT g AS g, sum(ratio) AS total FROM items GROUP BY g", warned: everywhere},
	{view: "spread: SELECT g AS g, stddev(n) AS spread FROM items GROUP BY g", warned: everywhere},
	{view: "kinds: SELECT DISTINCT g AS g, note AS note FROM items"},
	{view: "both_kinds: SELECT id AS id FROM items UNION ALL SELECT id FROM parts"},
	{view: "any_kind: SELECT g AS g FROM items UNION SELECT g FROM tags"},
	{view: "common: SELECT g AS g FROM items INTERSECT SELECT g FROM tags"},
	{view: "missing: SELECT n AS n FROM items EXCEPT SELECT n FROM tags"},
	{view: "common_copies: SELECT g AS g FROM items INTERSECT ALL SELECT g FROM tags", warned: everywhere},
	{view: "missing_copies: SELECT g AS g FROM items EXCEPT ALL SELECT n FROM tags", warned: everywhere},
	{view: "subtotals: SELECT g AS g, note AS note, sum(n) AS total, max(n) AS high FROM items GROUP BY CUBE (g, note)", only: "postgres"},
	{view: "name_totals: SELECT g AS g, name AS name, sum(n) AS total FROM items GROUP BY ROLLUP (g, name)", only: "postgres"},
	{view: "rolled_up: SELECT g AS g, name AS name, sum(n) AS total FROM items GROUP BY g, name WITH ROLLUP", only: "mysql"},

	// Subqueries.
	{view: "not_among: SELECT id AS id FROM items WHERE n NOT IN (SELECT n FROM tags)", warned: everywhere},
	{view: "not_among_keys: SELECT id AS id FROM items WHERE id NOT IN (SELECT n FROM tags WHERE n IS NOT NULL)"},
	{view: "if_any: SELECT id AS id FROM items WHERE n = 3 AND EXISTS (SELECT 1 FROM tags WHERE n < 0)", warned: everywhere},
	{view: "not_in_group: SELECT id AS id FROM items i WHERE n NOT IN (SELECT n FROM tags t WHERE t.g = i.g)"},
	{view: "above_each: SELECT id AS id FROM items WHERE n > ALL (SELECT n FROM tags)", warned: everywhere},
	{view: "below_any: SELECT id AS id FROM items i WHERE n < ANY (SELECT n FROM tags t WHERE t.g = i.g)"},
	{view: "looked_up: SELECT id AS id, (SELECT t.n FROM tags t WHERE t.name = i.name) AS n FROM items i"},
	{view: "single: SELECT id AS id, (SELECT p.n FROM parts p WHERE p.id = i.id) AS n FROM items i"},
	{view: "newest: SELECT g AS g, (SELECT i.n FROM items i WHERE i.g = s.g ORDER BY i.id DESC LIMIT 1) AS n FROM totals s"},
	{view: "newest_two: SELECT s.g AS g, r.id AS id FROM totals s LEFT JOIN LATERAL (SELECT id FROM items i WHERE i.g = s.g ORDER BY id DESC LIMIT 2) r ON true", only: "postgres"},
	{view: "lateral_sums: SELECT s.g AS g, r.total AS total FROM totals s, LATERAL (SELECT sum(n) AS total FROM items i WHERE i.g = s.g) r", only: "postgres"},
	{view: "with_other: SELECT id AS id FROM items i WHERE EXISTS (SELECT 1 FROM tags t WHERE t.name = i.name AND t.n <> i.n)"},
	{view: "none_later: SELECT id AS id FROM items i WHERE NOT EXISTS (SELECT 1 FROM items j WHERE j.g = i.g AND j.n > i.n)"},
	{view: "other_in_group: SELECT id AS id FROM items i WHERE EXISTS (SELECT 1 FROM tags t WHERE t.g = i.g AND t.n <> i.n)"},
	{view: "alone_in_group: SELECT id AS id FROM items i WHERE NOT EXISTS (SELECT 1 FROM items j WHERE j.g = i.g AND j.name <> i.name)"},
	{view: "less_in_group: SELECT id AS id FROM items i WHERE EXISTS (SELECT 1 FROM tags t WHERE t.g = i.g AND t.n < i.n)"},
	{view: "more_in_group: SELECT id AS id FROM items i WHERE EXISTS (SELECT 1 FROM tags t WHERE t.g = i.g AND i.n <= t.n)"},
	{view: "above_group: SELECT id AS id FROM items i WHERE n > ALL (SELECT n FROM tags t WHERE t.g = i.g)"},
	{view: "sums_so_far: SELECT id AS id, (SELECT sum(n) FROM items j WHERE j.g = i.g AND j.id <= i.id) AS total FROM items i", warned: everywhere},
	{view: "next_id: SELECT id AS id, (SELECT p.id FROM parts p WHERE p.id > i.id ORDER BY p.id LIMIT 1) AS later FROM items i", warned: everywhere},
	{view: "lonely: SELECT t.name AS name FROM tags t WHERE NOT EXISTS (SELECT 1 FROM items i WHERE i.g = t.g)"},
	{view: "among: SELECT id AS id FROM items WHERE g IN (SELECT g FROM tags)"},
	{view: "counted: SELECT id AS id, (SELECT count(*) FROM parts p WHERE p.id = i.id) AS n FROM items i"},
	{view: "in_large_groups: SELECT i.id AS id FROM items i JOIN (SELECT g FROM tags GROUP BY g HAVING count(*) > 3) s ON s.g = i.g"},
	{view: "with_price: SELECT i.id AS id, s.high AS high FROM items i JOIN (SELECT g, max(price) AS high, sum(n) AS total FROM items GROUP BY g) s ON s.g = i.g"},
	{view: "near_best: SELECT i.id AS id FROM items i JOIN (SELECT g, max(n) AS best, count(*) AS hits FROM items GROUP BY g) s ON s.g = i.g WHERE i.n > s.best - 5"},
	{view: "above_mean: SELECT id AS id FROM items i WHERE n > (SELECT avg(n) FROM items j WHERE j.g = i.g)"},
	{view: "above_all: SELECT id AS id FROM parts WHERE n > (SELECT avg(n) FROM items)"},
	{view: "shares: SELECT i.id AS id, s.total - i.n AS rest FROM items i JOIN (SELECT g, sum(n) AS total FROM items GROUP BY g) s ON s.g = i.g", warned: everywhere},
	{view: "with_values: WITH v AS (SELECT 0 AS k UNION ALL SELECT 1) SELECT v.k AS k, count(*) AS n FROM v JOIN items i ON i.g = v.k GROUP BY v.k"},

	// Windows and limits.
	{view: "running: SELECT id AS id, sum(n) OVER (PARTITION BY g ORDER BY id) AS total FROM items", warned: everywhere},
	{view: "pairs: SELECT id AS id, lag(n) OVER (PARTITION BY g ORDER BY id) AS earlier FROM items", warned: everywhere},
	{view: "firsts: SELECT * FROM (SELECT id, row_number() OVER (PARTITION BY g ORDER BY n DESC) AS place FROM items) r WHERE place <= 3"},
	{view: "many_firsts: SELECT * FROM (SELECT id, row_number() OVER (PARTITION BY born ORDER BY n) AS place FROM parts) r WHERE place <= 40", warned: "mysql"},
	{view: "ranks: SELECT * FROM (SELECT name, rank() OVER (PARTITION BY g ORDER BY n DESC) AS place FROM tags) r WHERE place <= 2", warned: "mysql"},
	{view: "last_notes: SELECT * FROM (SELECT name, row_number() OVER (PARTITION BY g ORDER BY note DESC) AS place FROM tags) r WHERE place = 1", warned: "mysql"},
	{view: "latest: SELECT s.g AS g, r.id AS id FROM totals s LEFT JOIN (SELECT id, g, row_number() OVER (PARTITION BY g ORDER BY id DESC) AS place FROM items) r ON r.g = s.g AND r.place = 1"},
	{view: "latest_by_text: SELECT DISTINCT ON (note) note, id FROM items ORDER BY note, n DESC", only: "postgres"},
	{view: "best: SELECT id AS id FROM items ORDER BY n DESC, id DESC LIMIT 5"},
	{view: "best_notes: SELECT name AS name FROM tags ORDER BY note DESC LIMIT 5 OFFSET 2", warned: "mysql"},

	// It is the last, and gets an index for its readers.
	{view: "indexed: SELECT name AS name, g AS g, count(*) AS n FROM items GROUP BY name, g"},
}

// A small change reads as many rows in large tables as in small ones, or lint has warned. The database counts
// the rows. Its statistics say that the tables are empty, as they do for a while after the first start.
func TestMaterializedViewsReadFewRows(t *testing.T) {
	testrun.Long(t)
	onCountingServers(t, func(r report) {
		system, _, _ := strings.Cut(r.db, ":")
		var flat []string
		for _, p := range patterns {
			if p.only != "" && p.only != system {
				continue
			}
			sink, err := parseUnjudged("stock.yaml", stockWith(p.view), r.db)
			if !assert.NoError(r, err, p.view) {
				continue
			}
			warnings := Mistakes(sink.Warnings()).Error()
			assert.Equal(r, strings.Contains(p.warned, system), strings.Contains(warnings, "SINK061"), "%s\n%s", p.view, warnings)
			if !strings.Contains(warnings, "SINK061") {
				flat = append(flat, p.view)
			}
		}
		if r.Run("all", func(t *testing.T) { requireFlat(newReport(t, r.db), flat...) }) {
			return
		}
		for _, view := range flat { // to tell which one it is
			name, _, _ := strings.Cut(view, ":")
			r.Run(name, func(t *testing.T) { requireFlat(newReport(t, r.db), view) })
		}
	})
}

// stockRows returns the rows with some IDs. shift moves their numbers.
func stockRows(from, to, shift int) stockChange {
	c := stockChange{}
	for id := from; id < to; id++ {
		name := string(rune('一' + id))
		born := []string{"2026-01-01", "2026-01-02"}[id%2]
		c["items"] = append(c["items"], stockRow{"id": id, "g": id % 2, "n": id + shift, "name": name, "note": born, "price": "1.50"})
		c["tags"] = append(c["tags"], stockRow{"name": name, "g": id % 2, "n": id + shift, "note": name})
		c["parts"] = append(c["parts"], stockRow{"id": id, "name": name, "n": id + shift, "born": born, "price": "1.50"})
	}
	c["totals"] = []stockRow{{"g": from % 2, "n": 1, "price": "1", "born": "2026-01-01"}}
	return c
}

// requireFlat makes the same change to views over n rows and over 10 n rows. The database is empty again
// afterwards.
func requireFlat(r report, views ...string) {
	const n = 100
	file := stockWith(views...)
	if strings.HasPrefix(views[len(views)-1], "indexed:") {
		file += "    indexes: [g]\n"
	}
	sink, err := parseUnjudged("stock.yaml", file, r.db)
	require.NoError(r, err)
	r.Cleanup(func() { require.NoError(r, sink.DropAll(context.WithoutCancel(r.Context()))) })
	s := startJudged(r.T, r.db, file, 1)
	s.views = nil // their SELECTs would take longer than all the rest
	keepStatistics(r)
	grow := func(from, to int) int {
		s.commit(stockRows(from, to, 0))
		change := stockRows(to-2, to+1, 1)
		change["drop_items"] = []stockRow{{"id": 0}}
		changes, err := sink.spec.rules.Evaluator().Changes(rules.Transaction{Header: 1, Data: change.transaction().Data})
		require.NoError(r, err)
		return rowsRead(r, sink, s.log, changes)
	}
	small := grow(0, n)
	large := grow(n, 10*n)
	r.Logf("%d and %d rows were read", small, large)
	require.Less(r, large, small+2*n) // reading one group would add 4.5 n
}

// keepStatistics keeps PostgreSQL's autovacuum away from the tables that exist. If it comes while the batch
// with 9 n rows is uncommitted, it finds the pages of those rows, but counts only n. Until its next visit, the
// planner then takes the tables for small, and reads whole indexes.
func keepStatistics(r report) {
	if !r.on("postgres") {
		return
	}
	r.exec(`DO $$ DECLARE t regclass; BEGIN
		FOR t IN SELECT oid FROM pg_class WHERE relnamespace = 'public'::regnamespace AND relkind = 'r' LOOP
			EXECUTE format('ALTER TABLE %s SET (autovacuum_enabled = off)', t);
		END LOOP;
	END $$`)
}

// An upsert that changes only columns which no view reads does not read the row's join partners.
func TestUpsertOfParentReadsFewRows(t *testing.T) {
	testrun.Long(t)
	onCountingServers(t, func(r report) {
		const n = 100
		s := startJudged(r.T, r.db, stockWith("named: SELECT t.name AS tag, i.name AS name, i.price AS price FROM items i JOIN tags t ON t.g = i.id"), 1)
		keepStatistics(r)
		grow := func(from, to int) int {
			s.commit(stockRows(from, to, 0))
			change := stockChange{"items": stockRows(0, 2, 7)["items"]}
			changes, err := s.sink.spec.rules.Evaluator().Changes(rules.Transaction{Header: 1, Data: change.transaction().Data})
			require.NoError(r, err)
			return rowsRead(r, s.sink, s.log, changes)
		}
		small := grow(0, n)
		large := grow(n, 10*n)
		require.Less(r, large, small+n)
	})
}

// A tick of the clock reads as many rows in large tables as in small ones. One item is born each day.
func TestTickReadsFewRows(t *testing.T) {
	testrun.Long(t)
	onCountingServers(t, func(r report) {
		const n = 100
		const recent = "born BETWEEN now() - INTERVAL '30' DAY AND now()"
		first := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
		sink, err := Parse("stock.yaml", []byte(stockWith(
			"recent: SELECT g AS g, sum(n) AS total, max(n) AS high FROM items WHERE "+recent+" GROUP BY g",
			"idle: SELECT t.name AS name FROM tags t WHERE NOT EXISTS (SELECT 1 FROM items i WHERE i.n = t.n AND "+recent+")",
			"active: SELECT name AS name FROM items GROUP BY name HAVING max(born) > now()",
		)), Options{DB: r.db})
		require.NoError(r, err)
		require.NotContains(r, Mistakes(sink.Warnings()).Error(), "SINK061")
		sink.spec.frozen = first.AddDate(0, 0, n/2)
		log := memlog.New("stock", 1)
		grow := func(from, to int) int {
			rows := stockRows(from, to, 0)
			for i, item := range rows["items"] {
				item["born"] = first.AddDate(0, 0, from+i).Format(time.DateOnly)
			}
			mark := log.Append(0, rows.transaction())
			view, err := sink.OpenLog(r.Context(), log, applier.Options{})
			require.NoError(r, err)
			defer view.Close()
			keepStatistics(r)
			require.NoError(r, bench.While(r.Context(), view.Run, func(ctx context.Context) error { return view.WaitFor(ctx, 0, mark) }))
			return rowsReadByTick(r, sink, sink.spec.frozen.AddDate(0, 0, 1))
		}
		small := grow(0, n)
		large := grow(n, 10*n)
		r.Logf("%d and %d rows were read", small, large)
		require.Positive(r, small)
		require.Less(r, large, small+n)
	})
}

// rowsReadQuery returns the query for the number of rows that a transaction has read.
func rowsReadQuery(r report) string {
	if r.on("postgres") {
		return "SELECT sum(pg_stat_get_xact_tuples_returned(oid)) FROM pg_class WHERE relnamespace = 'public'::regnamespace"
	}
	status := "performance_schema"
	if strings.Contains(r.ask("SELECT version()"), "MariaDB") {
		status = "information_schema"
	}
	return "SELECT CAST(sum(variable_value) AS SIGNED) FROM " + status +
		".session_status WHERE variable_name LIKE 'Handler_read%' OR variable_name = 'Handler_icp_attempts'"
}

// countDuring returns how much a counter grows during some work.
func countDuring(r report, counter func(*int) error, work func() error) int {
	var before, after int
	require.NoError(r, counter(&before))
	require.NoError(r, work())
	require.NoError(r, counter(&after))
	return after - before
}

// rowsReadByTick returns how many rows the database reads to move the clock. It rolls that back.
func rowsReadByTick(r report, sink *Sink, to time.Time) (n int) {
	ctx := r.Context()
	query := rowsReadQuery(r)
	plan, _ := sink.spec.layout(r.dialect(), 1).Plan()
	require.NoError(r, sqldb.With(r.db, func(pool *sql.DB) error {
		tx, err := pool.BeginTx(ctx, nil)
		require.NoError(r, err)
		b := &upkeep.Batch{
			Store: upkeep.Store{Dialect: r.dialect()}, Program: upkeep.NewProgram(plan),
			Conn: sqltable.Standard(tx), Keys: upkeep.Tick(r.dialect(), plan),
		}
		n = countDuring(r, func(n *int) error { return tx.QueryRowContext(ctx, query).Scan(n) }, func() error {
			return b.Run(ctx, func() error { return b.Store.SetClock(ctx, b.Conn, plan.Clock(), to) })
		})
		return tx.Rollback()
	}))
	return n
}

// rowsRead returns how many rows the database reads for some changes. It rolls them back.
func rowsRead(r report, sink *Sink, log applier.Log, changes []rules.Change) (n int) {
	o := sink.spec.applierOptions(applier.Options{})
	query := rowsReadQuery(r)
	layout := sink.spec.layout(r.dialect(), 1)
	apply := func(ctx context.Context, b tables.Batch) error {
		counter := func(n *int) error { return sqltable.First(ctx, b.Conn(), query, n) }
		n = countDuring(r, counter, func() error { return b.Apply(ctx, changes) })
		return nil
	}
	if r.on("postgres") {
		v, err := postgres.OpenLog(r.Context(), log, r.db, o)
		require.NoError(r, try(r.Context(), v, err, 0, layout.InPostgreSQL, apply))
		return n
	}
	v, err := mysql.OpenLog(r.Context(), log, r.db, o)
	require.NoError(r, try(r.Context(), v, err, 0, layout.InMySQL, apply))
	return n
}
