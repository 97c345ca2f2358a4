package sinks

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

// judgeSets compares views with their SELECTs while rows come, change and all go again. The keys of
// views name the databases that have their syntax.
func judgeSets(t *testing.T, views map[string][]string) {
	onReports(t, func(r report) {
		kind, _, _ := strings.Cut(r.db, ":")
		var own []string
		for databases, list := range views {
			if strings.Contains(databases, kind) {
				own = append(own, list...)
			}
		}
		if len(own) == 0 {
			return
		}
		slices.Sort(own)
		s := startJudged(r.T, r.db, stockWith(r.judgeable(own)...), 1)
		drawer := newStockDrawer(seeded(1, 1), 1)
		for range testrun.Size(5, 10, 100) {
			s.apply(drawer.batch(12)...)
		}
		s.allLively()
		s.commit(drawer.dropAll())
	})
}

var inExcept = regexp.MustCompile(`IN \(SELECT [^()]* EXCEPT `)

// judgeable returns the views whose SELECT the database computes right. MySQL 8.4 finds values
// IN (a EXCEPT b) that a does not have.
func (r report) judgeable(views []string) []string {
	if r.on("mysql") && dbtest.IsMySQL() {
		return slices.DeleteFunc(views, inExcept.MatchString)
	}
	return views
}

// dropAll returns the change that deletes all rows, except for those of the table of sums.
func (d *stockDrawer) dropAll() stockChange {
	change := stockChange{}
	for _, table := range stockTables[:len(stockTables)-1] {
		change["drop_"+table.name] = []stockRow{}
		for _, row := range d.rows[table.name] {
			key := stockRow{}
			for _, column := range table.key {
				key[column] = row[column]
			}
			change["drop_"+table.name] = append(change["drop_"+table.name], key)
		}
	}
	return change
}

func TestMaterializedFullJoins(t *testing.T) {
	judgeSets(t, map[string][]string{
		"sqlite postgres": {
			"pairs: SELECT i.id, t.name, i.g, t.g AS other FROM items i FULL JOIN tags t ON t.g = i.g AND t.n < i.n",
			"chain: SELECT g, i.g AS own, t.name, s.hits FROM items i FULL JOIN tags t USING (g) FULL JOIN totals s USING (g)",
			"natural_sums: SELECT * FROM (SELECT n, count(*) AS items, 1 AS one FROM items GROUP BY n) a NATURAL FULL JOIN (SELECT n, sum(price) AS price FROM parts WHERE id > 1 GROUP BY n) b",
			"summed: SELECT coalesce(a.g, b.n) AS k, count(*) AS n, sum(b.price) AS price, max(a.name) AS name FROM items a FULL JOIN items b ON a.g = b.n GROUP BY 1",
			"firsts: SELECT r.id, r.pos, t.name FROM (SELECT id, g, row_number() OVER (PARTITION BY g ORDER BY id) AS pos FROM items) r FULL JOIN tags t ON t.g = r.g AND r.pos = 1",
		},
		"sqlite": {
			"unequal: SELECT i.id, t.name FROM items i FULL JOIN tags t ON t.g > i.g",
		},
		"postgres": {
			"nested: SELECT i.id, p.name, t.note FROM items i FULL JOIN (parts p FULL JOIN tags t ON t.name = p.name) ON p.id = i.id WHERE i.n IS NULL OR i.n > 0",
			"widened: SELECT * FROM (SELECT id, n AS v FROM items) a FULL JOIN (SELECT name, price AS v FROM parts) b USING (v)",
		},
	})
}

func TestMaterializedGroupingSets(t *testing.T) {
	judgeSets(t, map[string][]string{
		"postgres": {
			"rolled: SELECT g, name, grouping(g, name) AS level, count(*) AS n, sum(g) AS gs, avg(price) AS price, sum(ratio::numeric) AS ratio FROM items GROUP BY ROLLUP (g, name)",
			"cubed: SELECT i.g + 1 AS next, t.note, count(DISTINCT i.n) AS n, min(born) AS born, string_agg(i.name, ',' ORDER BY i.name) AS names FROM items i JOIN tags t USING (g) GROUP BY CUBE (g, t.note) HAVING count(*) <> 2",
			"repeated: SELECT g, n, count(*) AS c FROM items GROUP BY GROUPING SETS ((g, n), g, (), (), (items.g))",
			"once: SELECT g, n FROM items GROUP BY DISTINCT g, ROLLUP (g, (n, g))",
			"aliases: SELECT a, b, c, a + 1 AS d, kind, 'item' AS plain, sum(b) AS n FROM (SELECT g AS a, g AS b, g + 1 AS c, 'item' AS kind FROM items) x GROUP BY GROUPING SETS (a, b, (c, kind))",
			"ranked: SELECT g, n, rank() OVER (PARTITION BY grouping(g) + grouping(n) ORDER BY count(*)) AS r FROM items GROUP BY ROLLUP (g, n) ORDER BY grouping(n) DESC, g, n, grouping(g) LIMIT 7",
			"listed: SELECT g, n, grouping(g) AS level, count(*) AS c FROM items GROUP BY (g, n)",
			"whole: SELECT 1 AS one, (SELECT count(*) FROM tags) AS tags FROM items GROUP BY ()",
			"looked_up: SELECT g, (SELECT count(*) FROM tags t WHERE t.g = i.g OR i.g IS NULL) AS tags FROM items i GROUP BY ROLLUP (1)",
		},
		"mysql": {
			"rolled: SELECT g, coalesce(name, 'all') AS label, count(*) AS n, sum(g) AS gs, avg(price) AS price, count(DISTINCT n) AS ns FROM items GROUP BY g, name WITH ROLLUP",
			"years: SELECT year(born) AS y, max(n) AS n FROM items GROUP BY y WITH ROLLUP HAVING count(*) > 1",
			"first_totals: SELECT id, n, count(*) AS c FROM parts GROUP BY id, n WITH ROLLUP LIMIT 5",
			"own_second: SELECT id, (SELECT count(*) FROM parts p WHERE p.id = i.id GROUP BY p.n WITH ROLLUP LIMIT 1 OFFSET 1) AS n FROM items i",
			"own_first: SELECT id, (SELECT count(*) + i.g FROM parts p WHERE p.id < i.id GROUP BY p.n WITH ROLLUP LIMIT 1) AS n FROM items i",
			"few_parts: SELECT id FROM items i WHERE EXISTS (SELECT 1 FROM parts p WHERE p.id = i.id GROUP BY p.n WITH ROLLUP HAVING count(*) < 2)",
			"counted: SELECT id, g IN (SELECT count(*) FROM parts p WHERE p.id = i.id GROUP BY p.n WITH ROLLUP) AS found FROM items i",
		},
	})
}

func TestMaterializedIntersectAndExcept(t *testing.T) {
	judgeSets(t, map[string][]string{
		"sqlite postgres mysql": {
			"common: SELECT g, name FROM items INTERSECT SELECT g, name FROM tags",
			"lacking: SELECT note FROM items EXCEPT SELECT note FROM tags",
			"mixed: SELECT n AS v FROM items INTERSECT SELECT round(price) FROM parts",
			"precedence: SELECT g FROM tags UNION ALL SELECT id FROM items INTERSECT SELECT n FROM parts INTERSECT SELECT n FROM items EXCEPT SELECT n FROM totals",
			"tested: SELECT id FROM items WHERE id IN (SELECT id FROM parts EXCEPT SELECT g FROM tags) ORDER BY id LIMIT 3",
		},
		"postgres mysql": {
			"common_rows: SELECT g FROM items INTERSECT ALL SELECT n FROM parts",
			"more_rows: SELECT name, 1 AS one FROM items EXCEPT ALL (SELECT name, 1 FROM parts WHERE n > 0 UNION ALL SELECT name, g FROM tags)",
		},
	})
}

// The order of a subquery or a view counts for the query that reads it, as in the databases that
// keep it.
func TestMaterializedViewsKeepAnInnerOrder(t *testing.T) {
	testrun.Long(t)
	const sorted = "(SELECT id, g, n FROM items ORDER BY n DESC, id DESC) x"
	judgeSets(t, map[string][]string{
		"sqlite postgres": {
			"a_ranking: SELECT g, sum(id) AS total FROM items GROUP BY g ORDER BY total DESC, g DESC",
			"best: SELECT total FROM (SELECT * FROM a_ranking) r LIMIT 2",
			"numbered: SELECT id, row_number() OVER () AS pos, last_value(id) OVER () AS last FROM " + sorted,
		},
		"sqlite": {
			"ids: SELECT group_concat(id) AS ids FROM " + sorted,
		},
		"postgres": {
			"ids: SELECT string_agg(id::text, ',') AS ids FROM " + sorted,
			"highest: SELECT DISTINCT ON (g) g, id FROM (SELECT id, g FROM items ORDER BY g, id DESC) x",
			"stacked: SELECT * FROM ((SELECT id FROM items ORDER BY -id LIMIT 2) UNION ALL (SELECT g FROM tags ORDER BY g DESC)) x LIMIT 4",
		},
	})
}

func TestMaterializedViewsReadSyntaxAsTheDatabaseDoes(t *testing.T) {
	testrun.Long(t)
	judgeSets(t, map[string][]string{
		"sqlite postgres mysql": {
			"commas: SELECT s.g, t.name, i.id FROM totals s, tags t RIGHT JOIN items i ON i.g = t.g AND t.n > 0",
			"braced: SELECT s.g, t.name, i.id FROM totals s, (tags t RIGHT JOIN items i ON i.g = t.g AND t.n > 0)",
			"unnamed: SELECT g, Sum(price), count( * ), (max(n)+1), CASE WHEN g > 1 THEN 1 END FROM items GROUP BY g",
		},
		"sqlite": {
			"leftmost: SELECT i.id, t.name FROM items i JOIN tags t ON i.g = t.g IN (0)",
		},
		"mysql": {
			"leftmost: SELECT i.id, t.name FROM items i JOIN tags t ON i.g = t.g <=> NULL",
			`separated: SELECT g, group_concat(id ORDER BY id DESC SEPARATOR ') ') AS ids, group_concat(DISTINCT n ORDER BY n separator "\"") AS ns FROM items GROUP BY g`,
		},
		"postgres": {
			"commented: SELECT id, n FROM items /* was: /* slow */ ORDER BY id; */ WHERE n > 0",
			"merged: SELECT v / 2 AS half, w / 2 AS other FROM (SELECT n AS v, g AS w FROM items) a JOIN (SELECT round(price) AS v FROM parts) b USING (v) LEFT JOIN (SELECT ratio AS w FROM parts) c USING (w)",
			`capitals: SELECT a."G" AS first, b.g AS second FROM (SELECT g AS "G" FROM totals) a NATURAL JOIN (SELECT g FROM tags) b`,
			"derived: SELECT 1::int, CASE WHEN n > 0 THEN 1 ELSE g END, (SELECT max(n) FROM tags), EXISTS (SELECT FROM parts), nullif(n, 1)::text, trim(name) FROM items",
		},
	})
}

func TestMaterializedViewWithManyShortTexts(t *testing.T) {
	testrun.Long(t)
	var columns []string
	for i := range 40 {
		columns = append(columns, fmt.Sprintf("CAST(id + %d AS char(60)) AS c%[1]d", i))
	}
	judgeSets(t, map[string][]string{"mysql": {"wide: SELECT " + strings.Join(columns, ", ") + " FROM items"}})
}

// The tests of a file run on SQLite. It can keep some views whose SELECT it could not run.
func TestMaterializedViewsOfAnotherDatabaseAreTested(t *testing.T) {
	s, err := Parse("days.yaml", []byte(`
sink: days
source: { record: { n: int64 } }
target: postgres://localhost/reports
views: [{ table: days, key: { n: d.n }, set: { odd: d.n % 2 } }]
derived: [{ view: lasts, materialized: true, sql: "SELECT DISTINCT ON (odd) n FROM days /* a /* nested */ comment */ ORDER BY odd, n DESC" }]
tests: [{ name: one, given: [{ data: { n: 5 } }, { data: { n: 7 } }], expect: { lasts: [{ n: 7 }] } }]
`), Options{})
	require.NoError(t, err)
	results, err := s.Test(t.Context(), TestOptions{})
	require.NoError(t, err)
	require.True(t, results[0].OK, results[0].Failure)
}
