package sinks

import (
	"cmp"
	"database/sql"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/matview/verify"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

// verdictCase is a SELECT, and some rows that a view could have, such as "1 a, 2 b".
type verdictCase struct {
	on, columns, query       string
	right, wrong, notChecked []string
}

// Rows 2, 3 and 4 are tied by n. Both groups have a sum of 0.3, if nothing is rounded.
var verdictTable = []string{
	"CREATE TABLE runs (id int PRIMARY KEY, g int, n int, name varchar(9), f double precision)",
	"INSERT INTO runs VALUES (1, 1, 9, 'a', 0.1), (2, 1, 5, 'b', 0.2), (3, 2, 5, 'c', 0.3), (4, 2, 5, 'd', 0), (5, 2, 1, 'e', 0)",
}

var verdictCases = []verdictCase{
	{columns: "g n", query: "SELECT g, count(*) AS n FROM t GROUP BY g", right: []string{"1 2, 2 3"}, wrong: []string{"1 2", "1 2, 2 3, 2 3"}},

	// A limit may take any of the tied rows, and only those.
	{
		columns: "id", query: "SELECT id FROM t ORDER BY n DESC LIMIT 2",
		right: []string{"1, 2", "1, 3", "1, 4"}, wrong: []string{"2, 3", "1, 5", "1", "1, 2, 3", "1, 1"},
	},
	{
		columns: "id", query: "SELECT id FROM t ORDER BY g LIMIT 3 OFFSET 1",
		right: []string{"1, 3, 5", "2, 4, 5"}, wrong: []string{"3, 4, 5", "1, 2, 3"},
	},
	{columns: "id", query: "SELECT id FROM t LIMIT 2", right: []string{"3, 5"}, wrong: []string{"3, 6"}},
	{
		columns: "id n", query: "SELECT id, n FROM t UNION ALL SELECT 6, 5 ORDER BY 2 DESC LIMIT 2",
		right: []string{"1 9, 3 5", "1 9, 6 5"}, wrong: []string{"1 9, 5 1"},
	},
	{on: "postgres sqlite", columns: "id", query: "SELECT id FROM (SELECT id FROM t ORDER BY n) s LIMIT 1", right: []string{"5"}, notChecked: []string{"1"}},

	// Elsewhere, ties are broken by the keys.
	{
		columns: "n", query: "SELECT sum(id) AS n FROM (SELECT id FROM t ORDER BY n DESC LIMIT 2) s",
		right: []string{"3", "5"}, notChecked: []string{"6"},
	},
	{columns: "n", query: "SELECT sum(id) AS n FROM (SELECT * FROM t ORDER BY n DESC LIMIT 4) s", right: []string{"10"}, wrong: []string{"11"}},
	{
		columns: "id", query: "SELECT id FROM (SELECT r.*, row_number() OVER (PARTITION BY g ORDER BY n DESC) AS place FROM t r) s WHERE place = 1",
		right: []string{"1, 3", "1, 4"}, notChecked: []string{"1, 5"},
	},
	{
		columns: "id", query: "SELECT id FROM (SELECT id, row_number() OVER w AS place FROM t WINDOW w AS (PARTITION BY g ORDER BY n)) s WHERE place = 1",
		right: []string{"2, 5"}, wrong: []string{"2, 4"},
	},
	{
		columns: "g place", query: "SELECT g, row_number() OVER (ORDER BY min(n) > 0) AS place FROM t GROUP BY 1",
		right: []string{"1 1, 2 2", "1 2, 2 1"},
	},
	{columns: "id place", query: "SELECT id, rank() OVER (ORDER BY n) AS place FROM t WHERE g = 2", wrong: []string{"5 1, 3 2, 4 3"}},
	{
		columns: "id", query: "SELECT (SELECT o.id FROM t o WHERE o.g = t.g ORDER BY o.n DESC LIMIT 1) AS id FROM t WHERE id = 5",
		right: []string{"3", "4"}, notChecked: []string{"5"},
	},
	{on: "sqlite", columns: "id", query: "SELECT (SELECT id FROM t WHERE g = 1) AS id", right: []string{"1", "2"}},
	{on: "postgres", columns: "id", query: "SELECT DISTINCT ON (g) id FROM t ORDER BY g, n DESC", right: []string{"1, 3", "1, 4"}, notChecked: []string{"1"}},
	{on: "postgres", columns: "id", query: "SELECT DISTINCT ON (g) id FROM t ORDER BY g, n", wrong: []string{"2, 4"}},
	{on: "postgres sqlite", columns: "s", query: "SELECT string_agg(name, '') AS s FROM t WHERE g = 1", right: []string{"'ab'", "'ba'"}},
	{on: "postgres sqlite", columns: "s", query: "SELECT string_agg(name, '' ORDER BY n) AS s FROM t WHERE g = 1", wrong: []string{"'ab'"}},
	{on: "mysql", columns: "s", query: "SELECT group_concat(name ORDER BY g SEPARATOR '') AS s FROM t WHERE g = 1", right: []string{"'ab'", "'ba'"}},
	{on: "mysql", columns: "s", query: "SELECT group_concat(name ORDER BY n SEPARATOR '') AS s FROM t WHERE g = 1", wrong: []string{"'ab'"}},

	// Ties explain another order within a list, but no other elements.
	{on: "postgres sqlite", columns: "s", query: "SELECT string_agg(name, '') AS s FROM t WHERE g = 2", notChecked: []string{"'dce'"}, wrong: []string{"'cd'"}},
	{
		on: "mysql", columns: "s", query: "SELECT replace(json_array(json_arrayagg(id)), ' ', '') AS s FROM t WHERE g = 2",
		right: []string{"'[[3,4,5]]'"}, notChecked: []string{"'[[4,3,5]]'"}, wrong: []string{`'["[3,4,5]"]'`},
	},
	{on: "mysql", columns: "s", query: "SELECT json_objectagg(name, id) AS s FROM t WHERE g = 1", wrong: []string{"json_object('a',1)"}},

	// A string must have the same bytes, unless the SELECT chooses among equal ones.
	{on: "mysql", columns: "s", query: "SELECT CAST(name AS char) AS s FROM t WHERE id = 1", right: []string{"'a'"}, wrong: []string{"'A'"}},
	{on: "mysql", columns: "s", query: "SELECT DISTINCT if(id = 1, 'a', 'A') AS s FROM t", notChecked: []string{"'A'"}, wrong: []string{"'b'"}},

	// Only inexact columns may differ, and only a little.
	{
		columns: "f n", query: "SELECT sum(f) AS f, sum(n) * 10000000000 AS n FROM t",
		right: []string{"0.6000000000001 250000000000"}, wrong: []string{"0.600001 250000000000", "0.6 250000000001"},
	},
	{columns: "n", query: "SELECT count((SELECT sum(f) FROM t o WHERE o.g = t.id)) AS n FROM t", right: []string{"2"}, wrong: []string{"5"}},
	{on: "mysql", columns: "n", query: "SELECT avg(n) AS n FROM t WHERE g = 2", right: []string{"3.6666"}, wrong: []string{"3.6665"}},
	{on: "postgres", columns: "n", query: "SELECT avg(n) AS n FROM t WHERE g = 2", right: []string{"3.66666666666666666667"}, wrong: []string{"3.6666666666666660"}},
	{on: "postgres", columns: "sum", query: "SELECT sum(n * 0.00001) FROM t", wrong: []string{"0.00026"}},
	{on: "postgres", columns: "s", query: "SELECT sum(f::real) AS s FROM t", notChecked: []string{"0.60005"}, wrong: []string{"0.61", "4471"}},
	{on: "postgres", columns: "s", query: "SELECT sum(n * interval '1h') AS s FROM t", wrong: []string{"interval'1h'"}},

	// Rounding can also decide which rows there are.
	{columns: "g", query: "SELECT g FROM t GROUP BY g ORDER BY sum(f) DESC LIMIT 1", right: []string{"1", "2"}, wrong: []string{"3"}},
	{columns: "n", query: "SELECT count(*) AS n FROM (SELECT g FROM t GROUP BY g HAVING sum(f) > 0.3) s", right: []string{"0", "1", "2"}},
}

// literal returns a query for some rows.
func (c verdictCase) literal(rows string) string {
	var selects []string
	for row := range strings.SplitSeq(rows, ", ") {
		values := strings.Fields(row)
		for i, name := range strings.Fields(c.columns) {
			values[i] += " AS " + name
		}
		selects = append(selects, "SELECT "+strings.Join(values, ", "))
	}
	return strings.Join(selects, " UNION ALL ")
}

func TestVerdictsOnViews(t *testing.T) {
	testrun.Also(testrun.OnMySQL, testrun.OnPostgreSQL)
	onReports(t, func(r report) {
		r.exec(verdictTable...)
		tx, err := r.pool.BeginTx(r.Context(), &sql.TxOptions{ReadOnly: true})
		require.NoError(r, err)
		defer tx.Rollback()
		kind, _, _ := strings.Cut(r.db, ":")
		for _, c := range verdictCases {
			if !strings.Contains(cmp.Or(c.on, kind), kind) {
				continue
			}
			view := verify.View{Columns: strings.Fields(c.columns), Select: "WITH t AS (SELECT id, g, n, name, f FROM runs) " + c.query}
			for want, all := range map[string][]string{"right": c.right, "wrong": c.wrong, "not checked": c.notChecked} {
				for _, rows := range all {
					view.Stored = c.literal(rows)
					found, err := verify.Compare(r.Context(), tx, r.dialect(), view)
					require.NoError(r, err, c.query)
					assert.Equal(r, want, verdictOf(found), "%s\nwith the rows %s: %+v", c.query, rows, found)
				}
			}
		}
	})
}

func verdictOf(r verify.Result) string {
	switch {
	case len(r.Wrong) > 0:
		return "wrong"
	case r.NotChecked != "":
		return "not checked"
	}
	return "right"
}

// Every way to write the present means the time that is given, and nothing else changes.
func TestSelectAtAClock(t *testing.T) {
	conditions := map[string][]string{
		"sqlite": {
			"datetime('now', '-1 day') = '2001-02-02 04:05:06'", "date() = '2001-02-03'", "strftime('%Y') = '2001'", "unixepoch('NOW') = 981173106",
			"CURRENT_TIMESTAMP = '2001-02-03 04:05:06'", "current_date = '2001-02-03'", "date(coalesce(NULL, 'now')) = '2001-02-03'",
		},
		"postgres": {
			"now() = '2001-02-03 04:05:06.7Z'", "pg_catalog.now()::date = '2001-02-03'", "current_timestamp(0) = '2001-02-03 04:05:07Z'",
			"CURRENT_DATE - 1 = '2001-02-02'", "localtime = '04:05:06.7'", "age(date '2000-02-03') = '1 year'", "length($$now()$$) = 5",
		},
		"mysql": {"now(1) = '2001-02-03 04:05:06.7'", "curdate() = '2001-02-03'", "unix_timestamp() = 981173106", "year(sysdate()) = 2001"},
	}
	onReports(t, func(r report) {
		conn, err := r.pool.Conn(r.Context())
		require.NoError(r, err)
		defer conn.Close()
		kind, _, _ := strings.Cut(r.db, ":")
		for _, condition := range append(conditions[kind], "length('now') = 3 /* now() */") {
			setup, query := verify.At(r.dialect(), "SELECT "+condition, time.Date(2001, 2, 3, 4, 5, 6, 7e8, time.UTC))
			_, err := conn.ExecContext(r.Context(), cmp.Or(setup, "SELECT 1"))
			require.NoError(r, err)
			var holds bool
			require.NoError(r, conn.QueryRowContext(r.Context(), query).Scan(&holds), query)
			assert.True(r, holds, query)
		}
	})
}

// A broken view is wrong. What reads it is not checked, and everything else is.
func TestVerifyReportsABrokenView(t *testing.T) {
	onAnyStock(t, func(s stockLog) {
		const checks = "\nverify: [{ name: no negative size, sql: SELECT * FROM sizes WHERE size < 0 }]"
		s.add(stockChange{"tags": {{"name": "c", "g": lowest}}})
		all, err := s.caughtUp(s.file(markBroken+checks, byGroup, sizes)).VerifyWith(s.Context(), s.client, VerifyOptions{})
		require.NoError(s, err)
		last := all[len(all)-3:]
		require.Equal(s, "it reads the view sizes, which is broken", last[0].NotChecked)
		require.Equal(s, Verified{Check: "view by_group", Rows: 2, Wrong: []string{}}, last[1])
		require.Len(s, last[2].Wrong, 1)
		require.Contains(s, last[2].Wrong[0], "it has been broken since")
	})
}

// The present is the time of the clock, also in a plain view that a materialized one reads.
func TestVerifyUsesTheClock(t *testing.T) {
	onAnyStock(t, func(s stockLog) {
		s.add(stockChange{"items": {{"id": 1, "born": "2001-01-01"}, {"id": 2, "born": "2002-01-01"}}})
		file := stockFile + derivedView{View: "future", SQL: "SELECT id FROM items WHERE born > current_date"}.entry() +
			derivedView{View: "unborn", SQL: "SELECT id FROM future", Materialized: true}.entry()
		sink, err := parseUnjudged("stock.yaml", file, s.db)
		require.NoError(s, err)
		sink.spec.frozen = time.Date(2001, 6, 1, 0, 0, 0, 0, time.UTC)
		require.Empty(s, s.wrong(s.caughtUp(sink)))
		require.Equal(s, "2", s.ask("SELECT * FROM unborn"))

		plan, _ := sink.spec.layout(s.dialect(), 2).Plan()
		s.exec("UPDATE " + plan.Clock() + " SET now = '2000-06-01 00:00:00'")
		require.Contains(s, strings.Join(s.wrong(sink), "\n"), "row id 1 is missing")
	})
}
