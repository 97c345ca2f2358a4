package sinks

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/testrun"
)

// judgeSubqueries compares views with their SELECTs while all tables change, become empty and fill
// again. The views are given by the databases that have their syntax, such as "postgres mysql".
func judgeSubqueries(t *testing.T, views map[string][]string) {
	onReports(t, func(r report) {
		kind, _, _ := strings.Cut(r.db, ":")
		var own []string
		for databases, some := range views {
			if strings.Contains(databases, kind) {
				own = append(own, some...)
			}
		}
		if len(own) == 0 {
			return
		}
		slices.Sort(own)
		s := startJudged(r.T, r.db, stockWith(r.judgeable(own)...), 1)
		drawer := newStockDrawer(seeded(1, 1), 1)
		for _, size := range []int{3, 5, 12, 12, 12, 1, 12} {
			s.apply(drawer.batch(size)...)
		}
		for _, table := range stockTables[1:3] {
			s.apply(drawer.emptying(table)...)
			s.apply(drawer.batch(4)...)
		}
		s.allLively()
	})
}

const everyDatabase = "sqlite postgres mysql"

func TestMaterializedSubqueriesWithOneValue(t *testing.T) {
	const spent = "(SELECT id, (SELECT sum(t.price) FROM totals t WHERE t.g = i.id) AS spent FROM items i) x"
	judgeSubqueries(t, map[string][]string{
		everyDatabase: {
			"by_key: SELECT id, (SELECT coalesce(t.n, 7) + i.id FROM tags t WHERE t.name = i.name) AS n FROM items i",
			"latest: SELECT id, (SELECT p.name FROM parts p WHERE p.n = i.n ORDER BY p.id DESC, p.name LIMIT 1) AS name FROM items i",
			"second: SELECT id, (SELECT p.id FROM parts p WHERE p.id > i.id ORDER BY p.id LIMIT 1 OFFSET 1) AS id2 FROM items i",
			"once: SELECT id FROM items i WHERE id >= (SELECT DISTINCT p.id FROM parts p WHERE p.id = i.g)",
			"grouped: SELECT id, (SELECT count(*) FROM parts p WHERE p.id = i.id GROUP BY p.id HAVING count(*) > 1) AS n FROM items i",
			"missing: SELECT avg(spent) AS average, count(spent) AS n, min(spent) AS least FROM " + spent,
			"missing_groups: SELECT spent, count(*) AS n FROM " + spent + " GROUP BY spent",
		},
		"sqlite": {
			"any_row: SELECT id, (SELECT p.name FROM parts p WHERE p.id = i.id ORDER BY p.name DESC) AS name FROM items i",
			"no_rows: SELECT id, (SELECT total(n) FROM parts p WHERE p.id = i.id) AS n FROM items i",
		},
		"postgres": {
			"no_rows: SELECT id, (SELECT regr_count(n, id) FROM parts p WHERE p.id = i.id) AS n FROM items i",
			"missing_casts: SELECT avg(x) AS average FROM (SELECT (SELECT sum(t.n::float8::numeric) FROM totals t WHERE t.g = i.id) AS x FROM items i) x",
		},
		"mysql": {
			"no_rows: SELECT id, (SELECT bit_or(id) FROM parts p WHERE p.id = i.id) AS a, (SELECT bit_and(id) FROM parts p WHERE p.id = i.id) AS b FROM items i",
		},
	})
}

// A second row is an error only for a row that asks for the value.
func TestMaterializedSubqueryWithSecondRow(t *testing.T) {
	onServers(t, func(r report) {
		s := startJudged(r.T, r.db, failingWithItsViews(stockWith(
			"v: SELECT id, CASE WHEN g > 0 THEN (SELECT p.n FROM parts p WHERE p.id = i.id) END AS n FROM items i",
		)), 1)
		item := func(id, g int) stockRow {
			return stockRow{"id": id, "g": g, "n": nil, "name": nil, "note": nil, "price": nil, "ratio": nil, "born": nil}
		}
		part := func(id int, name string) stockRow {
			return stockRow{"id": id, "name": name, "n": 5, "price": nil, "ratio": nil, "born": nil}
		}
		s.commit(stockChange{"items": {item(1, 1), item(2, 0)}, "parts": {part(1, "a"), part(2, "a"), part(2, "b"), part(3, "a"), part(3, "b")}})
		require.Equal(r, "1 5, 2 null", s.shows("SELECT * FROM v"))

		// Between the turns of one batch, the item asks for a value that still has two rows.
		s.commit(stockChange{"items": {item(2, 1)}, "drop_parts": {{"id": 2, "name": "a"}}})
		require.Equal(r, "1 5, 2 5", s.shows("SELECT * FROM v"))

		mark := s.log.Append(0, stockChange{"items": {item(3, 1)}}.transaction())
		require.Error(r, s.view.WaitFor(s.running, 0, mark))
		<-s.running.Done()
		require.Regexp(r, "21000|1242", context.Cause(s.running).Error())
		require.Equal(r, "1 5, 2 5", s.shows("SELECT * FROM v"))
	})
}

// Several texts equal one number, so they are not one group.
func TestMaterializedSubqueriesThatConvert(t *testing.T) {
	onReports(t, func(r report) {
		views := []string{
			"member: SELECT id FROM items WHERE id IN (SELECT name FROM tags)",
			"found: SELECT id, EXISTS (SELECT 1 FROM tags t WHERE t.name = i.id) AS found FROM items i",
			"counted: SELECT id, (SELECT count(*) FROM tags t WHERE t.name = i.id) AS n FROM items i",
		}
		if r.on("sqlite") { // an expression has no affinity
			views = append(views,
				"as_text: SELECT name FROM tags WHERE name IN (SELECT id + 0 FROM items)",
				"joined_text: SELECT t.name FROM tags t JOIN items i ON t.name = i.id + 0",
				"joined_number: SELECT t.name, i.g FROM tags t JOIN items i ON i.id = trim(t.name)",
			)
		}
		if r.on("postgres") {
			views = []string{"member: SELECT id FROM items WHERE ratio IN (SELECT name::numeric FROM tags)"}
		}
		s := startJudged(r.T, r.db, stockWith(views...), 1)
		tag := func(name string) stockRow { return stockRow{"name": name, "g": nil, "n": nil, "note": nil} }
		s.commit(stockChange{
			"items": {{"id": 7, "g": nil, "n": nil, "name": nil, "note": nil, "price": nil, "ratio": 7, "born": nil}},
			"tags":  {tag("7"), tag("007"), tag("7.00000000000000001")},
		})
		require.Equal(r, "7", s.shows("SELECT * FROM member"))
		s.commit(stockChange{"drop_items": {{"id": 7}}})
	})
}

func TestMaterializedSubqueriesWithThreeTruthValues(t *testing.T) {
	judgeSubqueries(t, map[string][]string{
		everyDatabase: {
			"absent: SELECT id FROM items i WHERE n NOT IN (SELECT p.n FROM parts p WHERE p.id = i.g)",
			"member: SELECT id, g IN (SELECT n FROM tags) AS member, CASE WHEN n IN (SELECT g FROM tags) THEN 1 ELSE 0 END AS known FROM items",
		},
		"postgres mysql": {
			"above: SELECT id, n > ALL (SELECT p.n FROM parts p WHERE p.id = i.g) AS above, n <> ANY (SELECT g FROM tags) AS other FROM items i",
		},
	})
}

func TestMaterializedLateralJoins(t *testing.T) {
	judgeSubqueries(t, map[string][]string{
		"postgres": {
			"first_two: SELECT i.id, l.* FROM items i LEFT JOIN LATERAL (SELECT p.name, 1 AS one FROM parts p WHERE p.n = i.n ORDER BY p.id, p.name LIMIT 2) l ON true",
			"summed: SELECT i.id, l.* FROM items i, LATERAL (SELECT count(*) AS parts, max(p.price) - i.price AS more FROM parts p WHERE p.id = i.id) l",
			"per_day: SELECT i.id, l.* FROM items i, LATERAL (SELECT born, count(*) AS n FROM parts p WHERE p.id = i.g GROUP BY born) l",
			"each_branch: SELECT i.id, l.n FROM items i, LATERAL (SELECT n FROM parts WHERE id = i.g UNION SELECT n FROM tags WHERE g = i.g) l",
			"letters: SELECT t.name, l.* FROM tags t LEFT JOIN LATERAL unnest(ARRAY[t.g, t.g, t.n]) WITH ORDINALITY AS l (value, place) ON l.value > 0",
			"in_order: SELECT i.id, string_agg(l.name, ',') AS names FROM items i, LATERAL (SELECT name FROM parts p WHERE p.id = i.g ORDER BY name DESC) l GROUP BY i.id",
			"in_case: SELECT id, CASE WHEN g = 0 THEN 0 WHEN n > 0 THEN (SELECT sum(x) FROM generate_series(1, 6 / g / n) x) END AS total FROM items",
			"guarded: SELECT id, x FROM items, generate_series(1, 4 / g) x WHERE g > 0",
		},
		"mysql": {
			"elements: SELECT i.id, j.* FROM items i, JSON_TABLE(json_array(i.g, i.g, i.n), '$[*]' COLUMNS (place FOR ORDINALITY, v int PATH '$')) j",
		},
		"sqlite": {
			"elements: SELECT i.id, json_each.value FROM items i, json_each(json_array(i.g, i.g, i.name))",
		},
	})
}

func TestMaterializedSubqueriesOfManyShapes(t *testing.T) {
	testrun.Long(t)
	judgeSubqueries(t, map[string][]string{
		everyDatabase: {
			"fixed: SELECT id FROM items WHERE g = (SELECT DISTINCT g FROM tags WHERE g = 1) OR n = (SELECT n FROM tags WHERE name = 'a')",
			"joined: SELECT id, (SELECT t.n + x.n FROM tags t JOIN totals x ON x.g = t.g WHERE t.name = i.name AND x.n <> i.n) AS n FROM items i",
			"nested: SELECT id, (SELECT (SELECT x.n FROM totals x WHERE x.g = t.g) FROM tags t WHERE t.name = i.name) AS n, (SELECT i.n + 1) AS m FROM items i",
			"two_up: SELECT id FROM items i WHERE EXISTS (SELECT 1 FROM parts p WHERE p.id = i.g AND NOT EXISTS (SELECT 1 FROM tags t WHERE t.name = p.name AND t.n < i.n))",
			"crowded: SELECT id FROM items i WHERE EXISTS (SELECT 1 FROM parts p WHERE p.id < i.g GROUP BY p.born HAVING count(*) > i.n)",
			"few: SELECT id, (SELECT count(*) FROM parts p WHERE p.id = i.id HAVING count(*) < 2) AS n FROM items i",
			"largest: SELECT id FROM items i WHERE n IN (SELECT max(p.n) FROM parts p WHERE p.id = i.g GROUP BY p.name)",
			"either: SELECT id FROM items i WHERE EXISTS (SELECT 1 FROM parts p WHERE p.id = i.id UNION ALL SELECT 1 FROM tags t WHERE t.name = i.name)",
			"except_some: SELECT id FROM items i WHERE n IN (SELECT n FROM parts p WHERE p.id = i.g EXCEPT SELECT n FROM tags t WHERE t.g <> i.g)",
			"per_group: SELECT g, (SELECT x.n FROM totals x WHERE x.g = i.g) + count(*) AS n FROM items i GROUP BY g",
			"ranked: SELECT id, (SELECT count(*) OVER () FROM parts p WHERE p.id = i.id ORDER BY p.name LIMIT 1) AS n FROM items i",
		},
		"sqlite postgres": {
			"pairs: SELECT id, (g, n) IN (SELECT g, n FROM tags) AS member FROM items",
			"triples: SELECT id FROM items WHERE (g, n, name) NOT IN (SELECT g, n, note FROM tags)",
			"inner_from: SELECT id, (SELECT sum(n) FROM (SELECT p.n FROM parts p WHERE p.id = i.g ORDER BY p.name LIMIT 2) x) AS n FROM items i",
			"inner_with: SELECT id, (WITH w AS (SELECT DISTINCT born FROM parts p WHERE p.n < i.n) SELECT count(*) FROM w) AS n FROM items i",
		},
		"postgres mysql": {
			"extremes: SELECT id, n <= SOME (SELECT n FROM tags) AS a, name = ALL (SELECT name FROM parts WHERE id = 1) AS b, id <> ALL (SELECT n FROM tags) AS c FROM items",
			"below: SELECT id FROM items WHERE price < ANY (SELECT price FROM parts) AND id >= ALL (SELECT g FROM tags WHERE g IS NOT NULL)",
		},
		"postgres": {
			"patterns: SELECT id, name LIKE ALL (SELECT name FROM parts WHERE id = i.g AND name <> 'b\\') AS a, (g, n) < ANY (SELECT g, n FROM tags) AS b FROM items i",
			"arrays: SELECT id, ARRAY(SELECT p.n FROM parts p WHERE p.id = i.id ORDER BY p.name DESC)::text AS list FROM items i",
			"named: SELECT id, a, b, c FROM items, LATERAL (SELECT n + 1 AS a) x LEFT JOIN LATERAL (SELECT a * 2 AS b WHERE a > 0) y ON true LEFT JOIN LATERAL (SELECT 1 AS c) z ON b > 2",
			"plain: SELECT i.id, l.* FROM items i LEFT JOIN LATERAL (SELECT p.name, t.g FROM parts p LEFT JOIN tags t ON t.n = i.n WHERE p.id = i.id) l ON l.name <> 'a'",
			"counted: SELECT i.id, l.n FROM items i LEFT JOIN LATERAL (SELECT count(*) AS n FROM parts p WHERE p.id = i.id) l ON l.n < 2",
			"two_tables: SELECT i.id, t.name, l.n FROM items i, tags t, LATERAL (SELECT DISTINCT ON (p.born) p.n FROM parts p WHERE p.n BETWEEN i.n AND t.n ORDER BY p.born, p.n) l WHERE i.g = t.g",
			"unpivoted: SELECT id, v.* FROM items, LATERAL (VALUES ('g', g), ('n', n)) v (label, value)",
			"members: SELECT id, m.key, e ->> 0 AS first FROM items, jsonb_each(jsonb_build_object('g', jsonb_build_array(jsonb_build_array(g), n), 'n', '[]'::jsonb)) m, jsonb_array_elements(m.value) e",
			"words: SELECT w, count(t.*) AS n FROM parts p CROSS JOIN regexp_split_to_table(p.name || ',b', ',') w LEFT JOIN tags t ON t.name = w GROUP BY w",
			"selected: SELECT unnest(ARRAY[g, n]) AS value, count(*) AS n FROM items GROUP BY 1",
			"zipped: SELECT id, generate_series(1, g) AS a, string_to_table(name, NULL) AS b FROM items",
			"contained: SELECT id FROM items i WHERE g > 0 AND EXISTS (SELECT 1 FROM generate_series(1, 3 / i.g) x JOIN tags t ON t.n = x)",
			"calendar: SELECT x, count(p.id) AS n FROM generate_series(0, (SELECT max(id) FROM parts)) x LEFT JOIN parts p ON p.id = x GROUP BY x",
			"records: SELECT id, r.*, k FROM items, jsonb_to_recordset(jsonb_build_array(jsonb_build_object('a', g, 'b', name))) AS r (a int, b text), unnest(ARRAY[1, 1]) k",
		},
	})
}
