package sinks

import (
	"strings"
	"testing"
)

// What only one database understands, or what it stores in its own way.
func TestMaterializedViewsInEachDialect(t *testing.T) {
	everywhere := []string{
		"halves: SELECT price / 2 AS half FROM (SELECT price FROM items UNION ALL SELECT -price FROM parts UNION ALL SELECT 3 FROM tags) x",
		"whole: SELECT x / 2 AS half FROM (SELECT n AS x FROM items UNION ALL SELECT price FROM items) u",
		"constant: SELECT x / 2 AS half FROM (SELECT 5 AS x FROM tags UNION ALL SELECT price * 1.0 FROM items) u",
		"shadowed: SELECT count(*) AS g FROM items GROUP BY items.g HAVING g > 1",
		"days: SELECT born AS born FROM totals WHERE born IS NOT NULL UNION SELECT coalesce(born, (SELECT max(born) FROM parts)) FROM items",
		"labels: SELECT v.column1 AS label, count(i.id) AS n FROM (SELECT 1 AS column1 UNION ALL SELECT 2) v LEFT JOIN items i ON i.g = v.column1 GROUP BY 1",
		"above: SELECT i.id AS id, t.name AS name FROM items i LEFT JOIN tags t ON t.g = i.g WHERE NOT EXISTS (SELECT 1 FROM parts p WHERE p.id = i.id AND (p.n < t.n OR t.n IS NULL))",
		"board: SELECT (SELECT count(*) FROM items) AS items, (SELECT max(name) FROM tags) AS last",
	}
	own := map[string][]string{
		"sqlite": {
			"months: SELECT strftime('%Y-%m', born) AS month, total(n) AS n, sum(round(ratio, 2)) AS ratio FROM items GROUP BY month",
			"kinds: SELECT typeof(x) AS kind, x AS x FROM (SELECT n AS x FROM items UNION ALL SELECT ratio FROM items UNION ALL SELECT 3.0) u",
			"chosen: SELECT x / 2 AS half FROM (SELECT coalesce(price, n) AS x FROM items UNION ALL SELECT coalesce(n, ratio) FROM items) u",
			"objects: SELECT json_object('n', n) ->> 'n' AS n, time(born) AS at, iif(n > 1, `name`, 'none') || '!' AS name FROM items",
		},
		"postgres": {
			"months: SELECT date_trunc('month', born::timestamp)::date AS month, count(DISTINCT (g, n)) AS pairs, sum(ratio::numeric) AS ratio FROM items GROUP BY 1",
			"lists: SELECT g, string_agg(name, ', ' ORDER BY name) AS names, percentile_disc(0.5) WITHIN GROUP (ORDER BY n) AS median FROM items GROUP BY g",
			"specials: SELECT sum((CASE g WHEN 1 THEN 'NaN' WHEN 2 THEN 'Infinity' ELSE '1.5' END)::numeric)::text AS total FROM parts p JOIN items USING (id) GROUP BY p.name",
			`latest: SELECT DISTINCT ON (g) g AS "Group", extract(year FROM born) AS year FROM items ORDER BY g, born DESC NULLS LAST, id`,
			"valued: SELECT v.label, i.id FROM (VALUES (1, 'one'), (2, 'two')) AS v (g, label) JOIN items i USING (g) WHERE i.name LIKE 'a%' ESCAPE '!' IS NOT FALSE",
		},
		"mysql": {
			"weeks: SELECT date_sub(born, INTERVAL weekday(born) DAY) AS week, born + INTERVAL 1 MONTH AS later, count(DISTINCT g, n) AS pairs FROM items GROUP BY born",
			"grouped: SELECT count(*) AS g FROM items GROUP BY g HAVING g > 1",
			"ungrouped: SELECT count(*) AS n FROM items GROUP BY g HAVING n > 1",
			"computed: SELECT count(*) AS g FROM items GROUP BY g + 1 HAVING g > 1",
			"renamed: SELECT g AS h, count(*) AS g FROM items GROUP BY h HAVING g > 1",
			"fixed: SELECT DATE '2024-01-01' AS day, id FROM items UNION ALL SELECT DATE '2024-01-02', g FROM totals",
			"spelled: SELECT `id` DIV 2 AS \"order\", if(name REGEXP 'a', \"it's\", 'a\\'b') AS Text, year(born) AS year, json_value(json_object('n', n), '$.n') AS n FROM items # all",
			"shares: SELECT id, count(*) OVER (PARTITION BY CAST(note AS BINARY) IS NULL, name) AS n FROM items",
		},
	}
	onReports(t, func(r report) {
		kind, _, _ := strings.Cut(r.db, ":")
		s := startJudged(r.T, r.db, stockWith(append(own[kind], everywhere...)...), 1)
		drawer := newStockDrawer(seeded(1, 1), 1)
		for range 6 {
			s.apply(drawer.batch(12)...)
		}
		s.allLively()
	})
}
