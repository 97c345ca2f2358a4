package sinks

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/waltz"
)

// onViews runs a test on each database, with materialized views over the tables of stockFile.
func onViews(t *testing.T, partitions int, views []string, test func(s *judgedSink)) {
	testrun.Also(testrun.OnMySQL, testrun.OnPostgreSQL)
	t.Parallel()
	onDatabases(t, func(t *testing.T, db string) { test(startJudged(t, db, stockWith(views...), partitions)) })
}

// has demands rows of a view. So a test can't pass with other rows than it is about.
func (s *judgedSink) has(view, rows string) {
	s.Helper()
	require.Equal(s, rows, s.shows("SELECT * FROM "+view), "view %s %s", view, s.about)
}

func alone(c stockChange) []waltz.Transaction { return []waltz.Transaction{c.transaction()} }

// Two partitions that write the sides of a join at the same time don't miss each other's row.
func TestMaterializedJoinOfTwoPartitions(t *testing.T) {
	onViews(t, 2, []string{
		"pairs: SELECT count(*) AS n FROM items i JOIN parts p USING (id)",
		"lonely: SELECT i.id AS id FROM items i LEFT JOIN parts p ON p.id = i.id WHERE p.id IS NULL",
	}, func(s *judgedSink) {
		for id := range testrun.Size(10, 30, 1000) {
			s.apply(alone(stockChange{"items": {{"id": id}}}), alone(stockChange{"parts": {{"id": id, "name": "a"}}}))
			s.has("pairs", fmt.Sprint(id+1))
		}
		s.has("lonely", "")
	})
}

// A row of the result counts once, even if both of its rows have changed, or are the same one.
func TestMaterializedSelfJoin(t *testing.T) {
	onViews(t, 1, []string{
		"pairs: SELECT a.id AS one, b.id AS other FROM items a JOIN items b ON b.g = a.g",
		"sums: SELECT count(*) AS pairs, sum(a.n * b.n) AS n FROM items a JOIN items b USING (g)",
	}, func(s *judgedSink) {
		s.commit(stockChange{"items": {{"id": 1, "g": 1, "n": 2}, {"id": 2, "g": 1, "n": 3}}})
		s.has("sums", "4 25")
		s.commit(stockChange{"items": {{"id": 1, "g": 2, "n": 1}, {"id": 2, "g": 2, "n": 5}}})
		s.has("sums", "4 36")
		s.commit(stockChange{"drop_items": {{"id": 1}}, "items": {{"id": 2, "g": 2, "n": 4}}})
		s.has("pairs", "2 2")
	})
}

func TestMaterializedNullIsAGroupButNoPartner(t *testing.T) {
	onViews(t, 1, []string{
		"grouped: SELECT g AS g, name AS name, count(*) AS n FROM items GROUP BY g, name",
		"pairs: SELECT i.id AS id, t.name AS name FROM items i JOIN tags t USING (g)",
	}, func(s *judgedSink) {
		s.commit(stockChange{"items": {{"id": 1}, {"id": 2, "g": 0, "name": ""}, {"id": 3, "name": "null"}}, "tags": {{"name": "a"}}})
		s.commit(stockChange{"items": {{"id": 4}}})
		s.has("grouped", `0 "" 1, null "null" 1, null null 2`)
		s.has("pairs", "")
		s.commit(stockChange{"drop_items": {{"id": 1}, {"id": 4}}})
		s.has("grouped", `0 "" 1, null "null" 1`)
	})
}

func TestMaterializedSumOfOnlyNulls(t *testing.T) {
	onViews(t, 1, []string{"sums: SELECT g AS g, sum(n) AS total, avg(n) AS mean, count(n) AS known FROM items GROUP BY g"}, func(s *judgedSink) {
		s.commit(stockChange{"items": {{"id": 1, "g": 1}}})
		s.has("sums", "1 null null 0")
		s.commit(stockChange{"items": {{"id": 2, "g": 1, "n": 3}, {"id": 3, "g": 1, "n": -3}}})
		s.has("sums", "1 0 0 2")
		s.commit(stockChange{"items": {{"id": 2, "g": 1}}, "drop_items": {{"id": 3}}})
		s.has("sums", "1 null null 0")
	})
}

// An aggregate without GROUP BY has a row before the first transaction, and after the last row has gone.
func TestMaterializedAggregateOfNothing(t *testing.T) {
	onViews(t, 1, []string{
		"whole: SELECT count(*) AS n, sum(n) AS total, max(name) AS name, count(DISTINCT g) AS kinds FROM items",
		"above: SELECT n + 1 AS n FROM whole",
		"empty_only: SELECT count(*) AS n FROM items HAVING count(*) = 0",
	}, func(s *judgedSink) {
		empty := func() {
			s.has("whole", "0 null null 0")
			s.has("above", "1")
			s.has("empty_only", "0")
		}
		empty()
		s.commit(stockChange{"items": {{"id": 1, "g": 1, "n": 5, "name": "a"}}})
		s.has("whole", `1 5 "a" 1`)
		s.commit(stockChange{"drop_items": {{"id": 1}}})
		empty()
	})
}

func TestMaterializedEqualRows(t *testing.T) {
	onViews(t, 1, []string{
		"every: SELECT g AS g FROM items UNION ALL SELECT g AS g FROM tags",
		"once: SELECT DISTINCT g AS g FROM every",
	}, func(s *judgedSink) {
		s.commit(stockChange{"items": {{"id": 1, "g": 7}, {"id": 2, "g": 7}}, "tags": {{"name": "a", "g": 7}}})
		s.has("every", "7, 7, 7")
		s.commit(stockChange{"drop_items": {{"id": 1}}})
		s.has("every", "7, 7")
		s.has("once", "7")
	})
}

// Of rows that tie, a view may show any. But it shows the right number of them, and only rows that exist.
func TestMaterializedTiesGoEitherWay(t *testing.T) {
	testrun.Also(testrun.OnMySQL, testrun.OnPostgreSQL)
	t.Parallel()
	onDatabases(t, func(t *testing.T, db string) {
		s := startJudged(t, db, stockWith(
			"best: SELECT id AS id, n AS n FROM items ORDER BY n DESC LIMIT 2",
			"placed: SELECT id AS id, n AS n, row_number() OVER (PARTITION BY g ORDER BY n DESC) AS place FROM items",
		), 1)
		s.views = nil // their SELECTs may decide the other way
		d := seeded(0, 0)
		s.commit(stockChange{"items": {{"id": 0, "g": 0, "n": 1}, {"id": 1, "g": 0, "n": 1}, {"id": 2, "g": 0, "n": 1}}})
		for range 12 {
			for got, want := range map[string]string{
				"SELECT n FROM best": "SELECT n FROM items ORDER BY n DESC LIMIT 2",
				"SELECT count(DISTINCT id) FROM best JOIN items USING (id, n)": "SELECT 2",
				"SELECT id, n FROM placed":                                     "SELECT id, n FROM items",
				"SELECT n, place FROM placed":                                  "SELECT n, row_number() OVER (ORDER BY n DESC) FROM items",
			} {
				require.Equal(t, s.shows(want), s.shows(got), "%s %s", got, s.about)
			}
			s.commit(stockChange{"drop_items": {{"id": d.IntN(3)}}, "items": {{"id": 3 + d.IntN(2), "g": 0, "n": d.IntN(2)}, {"id": 5, "g": 0, "n": d.IntN(2)}}})
		}
	})
}

// A huge number swallows the small ones of a sum. They are back when it has gone.
func TestMaterializedFloatSumDoesNotDrift(t *testing.T) {
	onViews(t, 1, []string{
		"sums: SELECT g AS g, sum(ratio) AS total, avg(ratio) AS mean FROM items GROUP BY g",
		"whole: SELECT sum(i.ratio * t.n) AS total FROM items i JOIN tags t USING (g)",
	}, func(s *judgedSink) {
		s.commit(stockChange{"items": {{"id": 1, "g": 1, "ratio": 1.5}}, "tags": {{"name": "a", "g": 1, "n": 2}}})
		s.commit(stockChange{"items": {{"id": 2, "g": 1, "ratio": 1e20}}})
		s.commit(stockChange{"items": {{"id": 3, "g": 1, "ratio": 0.25}}})
		s.commit(stockChange{"drop_items": {{"id": 2}}})
		s.has("sums", "1 1.75 0.875")
		s.has("whole", "3.5")
	})
}

// The same goes for decimals, which SQLite computes as floating-point numbers.
func TestMaterializedDecimalSumDoesNotDrift(t *testing.T) {
	onViews(t, 1, []string{"whole: SELECT sum(price * n) AS total FROM parts"}, func(s *judgedSink) {
		s.commit(stockChange{"parts": {{"id": 1, "name": "a", "price": "0.25", "n": 1}}})
		s.commit(stockChange{"parts": {{"id": 2, "name": "a", "price": "999999.99", "n": int64(1e14)}}})
		s.commit(stockChange{"drop_parts": {{"id": 2, "name": "a"}}})
		s.has("whole", "0.25")
	})
}

// A value leaves min, max and count(DISTINCT) of a large group only with its last row.
func TestMaterializedExtremesOfALargeGroup(t *testing.T) {
	onViews(t, 1, []string{"ends: SELECT g AS g, min(n) AS low, max(n) AS high, count(DISTINCT n) AS kinds FROM items GROUP BY g"}, func(s *judgedSink) {
		var items []stockRow
		for id := range 1000 {
			items = append(items, stockRow{"id": id, "g": 1, "n": id / 2})
		}
		s.commit(stockChange{"items": items})
		s.commit(stockChange{"drop_items": {{"id": 0}, {"id": 999}}})
		s.has("ends", "1 0 499 500")
		s.commit(stockChange{"drop_items": {{"id": 1}}, "items": {{"id": 998, "g": 2, "n": 499}}})
		s.has("ends", "1 1 498 498, 2 499 499 1")
	})
}

// A transaction sets a divisor to 0 and takes its row out of the result. Another one undoes both. So the SELECT
// never divides by 0, but it would between the writes of two tables, whichever is first.
func TestMaterializedDivisorOfARowThatLeaves(t *testing.T) {
	testrun.Long(t)
	item, tag := func(n int) []stockRow { return []stockRow{{"id": 1, "g": 1, "n": n}} }, func(n int) []stockRow { return []stockRow{{"name": "a", "g": 1, "n": n}} }
	noItem, noTag := []stockRow{{"id": 1}}, []stockRow{{"name": "a"}}
	for _, c := range []struct {
		name    string
		from    []string // x has the divisor
		in, out stockChange
	}{
		{
			"filter",
			[]string{"items x WHERE x.g = 1"},
			stockChange{"items": item(4)},
			stockChange{"items": {{"id": 1, "g": 2, "n": 0}}},
		},
		{
			"partner goes from a later table",
			[]string{"items x JOIN tags y USING (g)", "items x WHERE EXISTS (SELECT 1 FROM tags y WHERE y.g = x.g)"},
			stockChange{"items": item(4), "tags": tag(1)},
			stockChange{"items": item(0), "drop_tags": noTag},
		},
		{
			"partner goes from an earlier table",
			[]string{"tags x JOIN items y USING (g)", "tags x WHERE x.g IN (SELECT y.g AS g FROM items y)"},
			stockChange{"tags": tag(4), "items": item(1)},
			stockChange{"tags": tag(0), "drop_items": noItem},
		},
		{
			"partner comes to a later table",
			[]string{"items x LEFT JOIN tags y ON y.g = x.g WHERE y.name IS NULL", "items x WHERE NOT EXISTS (SELECT 1 FROM tags y WHERE y.g = x.g)"},
			stockChange{"items": item(4), "drop_tags": noTag},
			stockChange{"items": item(0), "tags": tag(1)},
		},
		{
			"partner comes to an earlier table",
			[]string{"tags x LEFT JOIN items y ON y.g = x.g WHERE y.id IS NULL", "tags x WHERE NOT EXISTS (SELECT 1 FROM items y WHERE y.g = x.g)"},
			stockChange{"tags": tag(4), "drop_items": noItem},
			stockChange{"tags": tag(0), "items": item(1)},
		},
	} {
		var views []string
		for i, from := range c.from {
			views = append(views, fmt.Sprintf("share%d: SELECT 12 / x.n AS share FROM %s", i, from), fmt.Sprintf("sum%d: SELECT sum(12 / x.n) AS share FROM %s", i, from))
		}
		t.Run(c.name, func(t *testing.T) {
			onViews(t, 1, views, func(s *judgedSink) {
				for range 2 {
					s.commit(c.in)
					s.has("share0", "3")
					s.commit(c.out)
					s.has("share0", "")
				}
			})
		})
	}
}

// A divisor comes from two tables. It would be 0 if only one of them had changed.
func TestMaterializedDivisorFromTwoTables(t *testing.T) {
	onViews(t, 1, []string{
		"joined: SELECT 12 / (i.n + t.n) AS share FROM items i JOIN tags t USING (g)",
		"summed: SELECT 12 / sum(n) AS share FROM (SELECT n AS n FROM items UNION ALL SELECT n AS n FROM tags) u",
	}, func(s *judgedSink) {
		s.commit(stockChange{"items": {{"id": 1, "g": 1, "n": 1}}, "tags": {{"name": "a", "g": 1, "n": 2}}})
		s.has("joined", "4")
		s.commit(stockChange{"items": {{"id": 1, "g": 1, "n": -2}}, "tags": {{"name": "a", "g": 1, "n": -1}}})
		s.has("summed", "-4")
	})
}

// Where a SELECT gives null for a division by 0, so does the view. MySQL makes it an error in an INSERT.
func TestMaterializedDivisionThatGivesNull(t *testing.T) {
	testrun.Also(testrun.OnMySQL)
	t.Parallel()
	for name, db := range map[string]string{"sqlite": "sqlite://" + t.TempDir() + "/view.db", "mariadb": servers.MariaDB(t).NewDatabase(t)} {
		t.Run(name, func(t *testing.T) {
			s := startJudged(t, db, stockWith("shares: SELECT id AS id, 12 / n AS share FROM items"), 1)
			s.commit(stockChange{"items": {{"id": 1, "n": 0}, {"id": 2, "n": 4}}})
			s.has("shares", "1 null, 2 3")
		})
	}
}

// In the longer forms, one row has more partners than a statement can have parameters.
func TestMaterializedRowWithManyPartners(t *testing.T) {
	testrun.Long(t)
	onViews(t, 1, []string{
		"pairs: SELECT i.id AS id, t.n AS n FROM items i LEFT JOIN tags t USING (g)",
		"whole: SELECT count(n) AS known, sum(n) AS total FROM pairs",
	}, func(s *judgedSink) {
		n := testrun.Size(1000, 10_000, 200_000)
		batch := make([]stockChange, n/1000)
		for i := range batch {
			batch[i] = stockChange{}
			for id := range 1000 {
				batch[i]["items"] = append(batch[i]["items"], stockRow{"id": 1000*i + id, "g": 1})
			}
		}
		s.commit(batch...)
		for factor := 1; factor <= 2; factor++ {
			s.commit(stockChange{"tags": {{"name": "a", "g": 1, "n": factor}}})
			s.has("whole", fmt.Sprint(n, factor*n))
		}
		s.commit(stockChange{"drop_tags": {{"name": "a"}}})
		s.has("whole", "0 null")
	})
}

// A view reads the merged rows of a split table, and not those of each partition.
func TestMaterializedViewOfASplitTable(t *testing.T) {
	onViews(t, 4, []string{
		"large: SELECT g AS g, n * n AS square, born AS born FROM totals WHERE n > 3",
		"whole: SELECT count(*) AS n, max(hits) AS hits FROM totals",
	}, func(s *judgedSink) {
		add := func(n int, born string) []waltz.Transaction {
			return alone(stockChange{"totals": {{"g": 1, "n": n, "price": "1", "born": born}}})
		}
		s.apply(add(2, "2026-01-02"), add(3, "2026-01-01"))
		s.has("large", `1 25 "2026-01-02"`)
		s.apply(nil, nil, nil, add(-2, "2026-01-01"))
		s.has("large", "")
		s.has("whole", "1 3")
	})
}

func TestMaterializedTextsThatDifferLittle(t *testing.T) {
	onViews(t, 1, []string{
		"grouped: SELECT note AS note, count(*) AS n FROM items GROUP BY note",
		"pairs: SELECT count(*) AS n, count(DISTINCT i.note) AS notes FROM items i JOIN tags t USING (note)",
		"last_one: SELECT id AS id FROM items WHERE note = (SELECT max(note) FROM items WHERE note LIKE 'x%')",
	}, func(s *judgedSink) {
		long := strings.Repeat("x", 4999)
		for id, note := range []string{"a", "A", "a ", "😀", "😁", long + "a", long + "b"} {
			s.commit(stockChange{"items": {{"id": id, "note": note}}, "tags": {{"name": fmt.Sprint(id), "note": note}}})
		}
		s.has("pairs", "7 7")
		s.has("last_one", "6")
	})
}

// mixedViews have each way in which a view is kept.
var mixedViews = []string{
	"sums: SELECT t.name AS name, count(*) AS pairs, sum(i.n * t.n) AS total FROM items i JOIN tags t USING (g) GROUP BY t.name",
	"ends: SELECT i.g AS g, max(p.n) AS high, count(DISTINCT p.name) AS kinds FROM items i LEFT JOIN parts p ON p.id = i.id GROUP BY i.g",
	"lonely: SELECT i.id AS id, i.name AS name FROM items i WHERE NOT EXISTS (SELECT 1 FROM tags t WHERE t.name = i.name)",
	"placed: SELECT p.id AS id, t.hits AS hits, rank() OVER (PARTITION BY p.name ORDER BY t.n) AS place FROM parts p JOIN totals t ON t.g = p.id",
	"best: SELECT name AS name, pairs AS pairs FROM sums ORDER BY pairs DESC, name LIMIT 3",
}

func keepsMixedViews(t *testing.T, db string) {
	s, changes := startJudged(t, db, stockWith(mixedViews...), 4), newStockDrawer(seeded(0, 0), 4)
	for range 5 {
		s.apply(changes.batch(15)...)
	}
	s.allLively()
}

// Behind such a pooler, each transaction may get another session: nothing temporary or prepared outlives it.
func TestMaterializedViewsBehindPgBouncer(t *testing.T) {
	testrun.Also(testrun.OnPostgreSQL)
	t.Parallel()
	server := servers.PostgreSQL(t)
	db, pooler := server.NewDatabase(t), dbtest.PgBouncer(t, server, "transaction")
	keepsMixedViews(t, strings.Replace(db, server.Addr(), pooler.Addr(), 1)+"&default_query_exec_mode=exec")
}

func TestMaterializedViewsWithoutSuperuser(t *testing.T) {
	testrun.Long(t)
	onServers(t, func(r report) {
		_, owner := r.owner()
		keepsMixedViews(r.T, owner.db)
	})
}

// Rows change within a group, leave it, and lose one partner of two.
func TestMaterializedViewsOfEachRule(t *testing.T) {
	onViews(t, 1, []string{
		"high: SELECT g AS g, max(n) AS high FROM items GROUP BY g",
		"used: SELECT t.name AS name FROM tags t WHERE EXISTS (SELECT 1 FROM items i WHERE i.g = t.g)",
		"placed: SELECT id AS id, rank() OVER (PARTITION BY g ORDER BY n) AS place FROM items",
		"best: SELECT id AS id FROM items ORDER BY n DESC LIMIT 2",
		"both_kinds: SELECT g AS g FROM items UNION ALL SELECT g FROM tags",
	}, func(s *judgedSink) {
		s.commit(stockChange{"tags": {{"name": "a", "g": 1}}, "items": {{"id": 1, "g": 1, "n": 1}, {"id": 2, "g": 1, "n": 2}, {"id": 3, "g": 2, "n": 0}}})
		s.commit(stockChange{"items": {{"id": 2, "g": 1, "n": 5}}})
		s.has("high", "1 5, 2 0")
		s.commit(stockChange{"drop_items": {{"id": 1}}})
		s.has("used", `"a"`)
		s.has("placed", "2 1, 3 1")
		s.has("best", "2, 3")
		s.has("both_kinds", "1, 1, 2")
	})
}

// MariaDB sorts by the alias, and the others by the column.
func TestMaterializedWindowOrderWithTheNameOfAnAlias(t *testing.T) {
	testrun.Long(t)
	onViews(t, 1, []string{"ranked: SELECT rank() OVER (ORDER BY g) AS r, -g AS g FROM items"}, func(s *judgedSink) {
		s.commit(stockChange{"items": {{"id": 1, "g": 1}, {"id": 2, "g": 2}}})
		s.has("ranked", s.shows("SELECT rank() OVER (ORDER BY g) AS r, -g AS g FROM items"))
	})
}

func TestMaterializedJSONOfWholeRows(t *testing.T) {
	t.Parallel()
	file := stockWith("lists: SELECT i.id, json_agg(t.*) AS l FROM items i LEFT JOIN tags t USING (g) GROUP BY i.id;")
	s := startJudged(t, servers.PostgreSQL(t).NewDatabase(t), file, 1)
	s.commit(stockChange{"items": {{"id": 1, "g": 1}, {"id": 2}}, "tags": {{"name": "a", "g": 1}}})
	s.has("(SELECT id, json_typeof(l->0), l->0->>'name' FROM lists) x", `1 "object" "a", 2 "null" null`)
}
