package ivm_test

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/matview/ivm"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

var average = regexp.MustCompile(`avg(\([^()]*\))`)

// withRemedy edits an expression as lint advises.
func withRemedy(sql string) string {
	if average.MatchString(sql) {
		return average.ReplaceAllString(sql, "CAST(sum$1 / count$1 AS decimal(20, 6))")
	}
	if argument, is := strings.CutPrefix(sql, "stddev"); is {
		return "stddev(CAST(" + argument + " AS double))"
	}
	return "CAST(" + sql + " AS decimal(20, 6))"
}

// mayDiffer reports whether lint warns that a view may differ from its SELECT.
func (j *judge) mayDiffer(query string) bool {
	plan, problems := j.compile(query)
	require.NotNil(j, plan.View("v"), "%s: %v", query, problems)
	return slices.ContainsFunc(problems, func(p ivm.Problem) bool { return p.Differs })
}

func TestLintNamesEachExceptedResult(t *testing.T) {
	j := &judge{T: t, dialect: sqldialect.MySQL, table: tableT(t)}
	for _, c := range functionCases(t) {
		for _, exception := range c.except {
			on, name, _ := strings.Cut(exception, ":")
			if name == "lint" || name == "absent" {
				continue
			}
			require.Contains(t, []string{"m", "y", "y8", "y9"}, on, "lint knows of no results that differ on other databases")
			i := slices.IndexFunc(shapes[c.kind], func(s shape) bool { return s.name == name })
			require.NotEqual(t, -1, i, "%s has no shape %s", c.sql, name)

			s := shapes[c.kind][i]
			assert.True(t, j.mayDiffer(s.around(j.dialect, c.sql)), "lint accepts %s in the shape %s", c.sql, name)
			assert.False(t, j.mayDiffer(s.around(j.dialect, withRemedy(c.sql))), "the remedy for %s ends no warning", c.sql)
		}
	}
}

// roundedQuotients are queries whose result depends on where the server stores the value between the braces.
var roundedQuotients = []string{
	"WITH h AS (SELECT g, {id / 3} AS q FROM t) SELECT g, round(sum(q) * 9000, 2) AS x FROM h GROUP BY g",
	"SELECT g, {avg(id % 3 = 0)} * 100 AS x, rank() OVER (ORDER BY g) AS r FROM t GROUP BY g",
	"SELECT g, round({avg(id % 3 = 0)}, 6) AS x, rank() OVER (ORDER BY g) AS r FROM t GROUP BY g",
	"SELECT g, coalesce({avg(n)}, 0) * 3000 AS x FROM t GROUP BY g",
	"SELECT g, coalesce({avg(n)}, 0.000001) AS x FROM t GROUP BY g",
	"SELECT g, count(*) AS x FROM t GROUP BY g HAVING {avg(id % 3 = 0)} > 0.3333",
	"SELECT g, sum({id / 7}) AS x FROM t GROUP BY g",
	"SELECT g, max({id / 7}) * 7000 AS x FROM t GROUP BY g",
	"SELECT id, {id / 7} * count(*) * 7000 AS x FROM t GROUP BY id",
	"SELECT id, {id / 7} * 7000 * row_number() OVER (ORDER BY id) AS x FROM t",
	"SELECT id, lag({id / 7}) OVER (ORDER BY id) * 7000 AS x FROM t",
	"SELECT id, rank() OVER (ORDER BY {id / 70000}) AS x FROM t",
	"SELECT g, rank() OVER (ORDER BY {sum(id) / 700000}) AS x FROM t GROUP BY g",
	"SELECT id, count(*) OVER (PARTITION BY {id / 70000}) AS x FROM t",
	"SELECT json_array({g / 7}) AS x, count(*) AS c FROM t GROUP BY {g / 7}",
	"SELECT g, q * 7000 AS x FROM (SELECT g, {s / c} AS q FROM (SELECT g, sum(id) AS s, 7 * count(*) AS c FROM t GROUP BY g) a) b",
	"SELECT id, q * 7000 AS x FROM (SELECT * FROM (SELECT id, {id / 7} AS q FROM t ORDER BY id LIMIT 3) a) b",
	"SELECT t.id, o.q * 7000 AS x FROM t LEFT JOIN (SELECT id, coalesce({n / 7}, 1) AS q FROM t) o ON o.id = t.g",
	"SELECT id, q * 7000 AS x FROM (SELECT id, (SELECT {o.id / 7} FROM t o WHERE o.id = t.g) AS q FROM t) a",
	"SELECT id FROM t WHERE id * 0.1429 IN (SELECT {g / 7} FROM t)",
	"SELECT id FROM t WHERE {id / 7} IN (SELECT g * 0.1429 FROM t)",
	"SELECT id, (SELECT count(*) FROM t o WHERE {o.g / 7} = t.id * 0.1429) AS c FROM t",
	"SELECT id, (SELECT count(*) FROM t o WHERE o.g * 0.1429 = {t.id / 7}) AS c FROM t",
	"SELECT g, {stddev(id)} * 7000 AS x FROM t GROUP BY g",
	"SELECT g, max({round(f, 1) / 7}) * 7000 AS x FROM t GROUP BY g",
	"SELECT g, json_array({max(coalesce(n, d))}, {sum(if(id > 2, id, 0.5))}) AS x FROM t GROUP BY g",
	"SELECT t.id, json_array({o.q}) AS x FROM t LEFT JOIN (SELECT id, coalesce(n, d) AS q FROM t) o ON o.id = t.g",
	"SELECT id FROM t WHERE id < (SELECT {avg(g)} FROM t) * 3",
}

// exactQuotients are queries that divide, and need no warning.
var exactQuotients = []string{
	"SELECT id, n / 7 AS a, d / 7 * 7000 AS b, round(n / 7 * 100, 2) AS c, json_array(n / 7) AS e FROM t WHERE id / 7 > 0.14285",
	"SELECT g, avg(n) AS a, coalesce(avg(d), 0) AS b, avg(n * 100) AS c, max(n / 7) AS e, count(n / 7) AS h FROM t GROUP BY g ORDER BY a",
	"SELECT g, sum(n) / sum(id) * 7000 AS a, round(100 * sum(n) / count(*), 2) AS b FROM t GROUP BY g HAVING sum(id) / 7 > 0.42857",
	"SELECT g, sum(n) / sum(id) * 7000 AS a, rank() OVER (ORDER BY g) AS r FROM t GROUP BY g",
	"SELECT g, avg(f) * 100 AS a, sum(f / 4) AS b, sum(n DIV 2) AS c FROM t GROUP BY g",
	"SELECT id, 7000 * id / sum(id) OVER (PARTITION BY g) * 3 AS a, avg(n) OVER (PARTITION BY g) AS b FROM t",
	"SELECT g, stddev(n) AS a, json_array(coalesce(sum(d), 0), max(d), sum(d * n)) AS b FROM t GROUP BY g",
	"SELECT g / 7 AS a, count(*) AS c FROM t GROUP BY g / 7",
	"SELECT DISTINCT id / 70000 AS a FROM t",
	"SELECT id / 70000 AS a, count(*) AS c FROM t GROUP BY id / 70000",
	"SELECT count(DISTINCT id / 70000) AS c FROM t",
	"SELECT id FROM t ORDER BY id / 70000 DESC, id LIMIT 1",
	"SELECT t.id, o.id AS x FROM t LEFT JOIN t o ON o.g / 7 = t.id * 0.1429",
	"SELECT * FROM (SELECT g, avg(n) AS a, sum(n) / 7 AS b FROM t GROUP BY g) x WHERE a IS NOT NULL",
	"SELECT id, q * 7000 AS x FROM (SELECT id, id / 7 AS q FROM t UNION ALL SELECT -id, n / 7 FROM t) a",
	"SELECT id, (SELECT avg(n) FROM t o WHERE o.g = t.g) AS a FROM t",
}

var marked = regexp.MustCompile(`\{[^}]*\}`)

func TestAQuotientIsExactOrLintHasARemedy(t *testing.T) {
	testrun.Also(testrun.OnMySQL)
	t.Parallel()
	j := newJudge(t, "mariadb")
	unmark := func(part string) string { return strings.Trim(part, "{}") }

	accepted := slices.Clone(exactQuotients)
	for _, query := range roundedQuotients {
		assert.True(t, j.mayDiffer(marked.ReplaceAllStringFunc(query, unmark)), "lint accepts %s", query)
		accepted = append(accepted, marked.ReplaceAllStringFunc(query, func(part string) string { return withRemedy(unmark(part)) }))
	}

	for _, query := range accepted {
		assert.False(t, j.mayDiffer(query), "lint warns of %s", query)
		assert.NoError(t, j.keep(query), query)
	}
}
