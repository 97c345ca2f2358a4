package translate

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// reports must be accepted, and have the source's result.
var reports = []string{
	"SELECT status, sum(price * n), avg(price), round(avg(price), 2), count(*) FILTER (WHERE yes) FROM t GROUP BY 1",
	"SELECT status, round(100.0 * count(n) / count(*), 1), sum(big) / count(*) AS a, sum(n) / count(*) AS b FROM t GROUP BY 1",
	"SELECT date_trunc('month', at)::date AS month, coalesce(sum(price), 0) AS total FROM t GROUP BY 1 ORDER BY total DESC, 1 LIMIT 3",
	"SELECT status, sum(price) AS price FROM t GROUP BY 1 ORDER BY price DESC NULLS LAST LIMIT 2",
	"SELECT status, avg(n) AS n FROM t GROUP BY 1 ORDER BY n, min(id) LIMIT 2",
	"SELECT to_char(day, 'YYYY-MM') AS m, sum(sum(price)) OVER (ORDER BY to_char(day, 'YYYY-MM')) FROM t GROUP BY 1",
	"SELECT min(id), price * 3 AS x FROM t GROUP BY t.price * 3",
	"SELECT CASE WHEN n > 5 THEN 'big' ELSE 'small' END AS size, avg(day - at::date), extract(epoch FROM avg(at - wall)) / 3600 AS h FROM t GROUP BY 1",
	"SELECT id, day+30 AS a, at - interval '1 month' AS b, at + '2 hours' AS c, day + n * interval '1 day' AS d, date_part('year', day) / 3 AS e FROM t",
	"SELECT id, CAST(price * 100 AS integer) AS a, id^2 AS b, n/2 AS c, s||'#'||n + 1 AS d, '$' || price AS e, n / 3.0 * 1000000 AS f FROM t",
	"SELECT id, opens < '9:00' AS a, code = 'a ' AS b, yes = 't' AS c, n = '7' AS d, status IN ('new', 'done') AS e, price + 0.2 = 0.3 AS f FROM t",
	"SELECT id, at <= '2026-03-01' AS a, at >= '2026-03-01' AS b, at = '2026-03-01 01:00+01' AS c, wall = '2026-03-01 00:00+01' AS d, at > day AS e FROM t",
	"SELECT id, yes = n IN (1, 2) AS a, at - wall > interval '1 day' AS b, coalesce(day, '2000-1-1') AS c, CASE day WHEN '2026-3-1' THEN 1 END AS d FROM t",
	"SELECT id, substring(s FROM 2 FOR 1), trim(s), trim(LEADING FROM s) FROM t",
	"SELECT id FROM t WHERE at > now() - interval '50 years' AND day < current_date + 9000 AND wall < localtimestamp + interval '9000 days'",
	"SELECT count(*) FROM t a JOIN t b ON lower(a.mail::text) = lower(b.mail::text)",
	"SELECT a.id FROM t a LEFT JOIN t b ON b.id = a.n ORDER BY (b.id), a.id LIMIT 5",
	`SELECT id FROM t ORDER BY s COLLATE "C" DESC NULLS FIRST, id LIMIT 9`,
	"SELECT id, nullif(n, 0) AS n FROM t ORDER BY n DESC, id LIMIT 9",
	"SELECT id, (big + 9007199254740993) / 3 % 1000 AS x FROM t",
	"SELECT id, big AS n, n AS m FROM t ORDER BY m DESC, id LIMIT 6",
	"SELECT id, big AS n FROM t ORDER BY n + 1, id LIMIT 6",
	"SELECT id, big AS n, rank() OVER (ORDER BY t.n) FROM t",
	"SELECT id, rank() OVER (ORDER BY n) AS place, lag(n) OVER (ORDER BY id) AS x FROM t ORDER BY x DESC, id LIMIT 6",
	"SELECT id, row_number() OVER (ORDER BY id)::int - 5 AS x FROM t",
	"SELECT DISTINCT n FROM t ORDER BY n LIMIT 3",
	"SELECT day FROM t UNION SELECT '2026-3-1' ORDER BY 1 LIMIT 5",
	"SELECT id, sum(x / 2) FROM (SELECT id, n AS x FROM t UNION ALL SELECT id, price FROM t) a GROUP BY 1",
	"SELECT id, (SELECT max(day) FROM t) - day AS x FROM t WHERE price * 3 IN (SELECT price FROM t) OR price > (SELECT avg(price) FROM t)",
	"SELECT status, sum(spent), avg(spent), min(spent), avg(at - wall) AS a, coalesce(sum(spent) FILTER (WHERE n > 50), interval '0') FROM t GROUP BY 1",
	"SELECT id, at - wall AS took, sum(spent) OVER (ORDER BY id) FROM t WHERE spent <> '1:30' ORDER BY took, id LIMIT 20",
	"SELECT avg(floor(f)) FROM t",
	"SELECT id, status FROM t ORDER BY 2, spent DESC, id LIMIT 15",
	"SELECT id, doc->>'s' AS s, doc->>'s' = 'a' AS a, doc->>'n' = '5' AS b, (doc->>'n')::int / 2 AS c, (doc->'a'->>'b')::bool AS d FROM t",
	"SELECT id, CASE WHEN n <> 0 THEN id / n END AS a, nullif(n, 0) / n AS b, n / 30000.0 AS c, s = ANY (ARRAY['a', 'B']) AS d, status = 'paid'::state AS e FROM t",
	"SELECT id, (status = ANY (ARRAY['new'::state, 'paid'::state])) AS a, (status <> ALL (ARRAY['new'::state, 'done'::state])) AS b FROM t",
	"SELECT id, s::text <> ALL (ARRAY['a'::character varying]::text[]) AS a FROM t WHERE ((s)::text = ANY ((ARRAY['a'::character varying, 'B'::character varying])::text[]))",
	"SELECT id FROM (SELECT id, n FROM t WHERE n <> 0) a WHERE id / n > 1",
	"SELECT status, 100.0 * count(*) / sum(count(*)) OVER () AS share FROM t GROUP BY 1",
}

// failures fail on the source, and must do so on the target.
var failures = map[string]string{
	"id / n": "division by zero", "price % n": "division by zero", "sqrt(n)": "square root", "ln(abs(n))": "logarithm",
	"price::text::int": "invalid input", "s::numeric": "invalid input", "s::bool": "invalid input",
}

// dialectsOf splits a case that may begin with the only target for which it is.
func dialectsOf(c string) ([]sqldialect.Dialect, string) {
	if query, is := strings.CutPrefix(c, "mysql: "); is {
		return []sqldialect.Dialect{sqldialect.MySQL}, query
	}
	if query, is := strings.CutPrefix(c, "sqlite: "); is {
		return []sqldialect.Dialect{sqldialect.SQLite}, query
	}
	return []sqldialect.Dialect{sqldialect.SQLite, sqldialect.MySQL}, c
}

func TestProblemsHaveAPlaceAndARemedy(t *testing.T) {
	for c, want := range map[string]string{
		"SELECT »max(status) FROM t":                                         "number them with CASE",
		"SELECT id FROM t ORDER BY n, »s LIMIT 1":                            "sorts strings by their bytes",
		"SELECT »doc->'n' FROM t":                                            "as text",
		"SELECT DISTINCT »spent FROM t":                                      "extract(epoch",
		"SELECT id FROM t ORDER BY »s LIMIT 1":                               `COLLATE "C"`,
		"SELECT count(*) FROM t GROUP BY »mail":                              "lower(x::text)",
		"SELECT a.id FROM t a JOIN »t b USING (mail)":                        "lower(x::text)",
		"SELECT DISTINCT »doc FROM t":                                        "jsonb",
		"SELECT »doc FROM t UNION SELECT doc FROM t":                         "jsonb",
		"SELECT count(*) OVER (PARTITION BY »mail) FROM t":                   "citext",
		"SELECT id FROM t WHERE »code LIKE 'a'":                              "cast it to text",
		"SELECT at + »interval '1 month 1 day' FROM t":                       "either months or",
		"SELECT »f::numeric FROM t":                                          "give it digits",
		"SELECT »day FROM t UNION SELECT at FROM t":                          "one type",
		"SELECT sum(n) OVER (ORDER BY day RANGE »1 PRECEDING) FROM t":        "ROWS",
		"SELECT »stddev(n) FROM t":                                           "types.md",
		"mysql: SELECT big AS n, rank() OVER (ORDER BY »n) FROM t":           "its table",
		"sqlite: SELECT »lower(s) FROM t":                                    "A to Z",
		"mysql: SELECT DISTINCT »CASE n WHEN 1 THEN 'e' ELSE 'É' END FROM t": "no column",
	} {
		dialects, query := dialectsOf(c)
		for _, d := range dialects {
			_, _, problems := translated(t, d, catalogWith("en_US.UTF-8"), strings.Replace(query, "»", "", 1))
			if assert.Len(t, problems, 1, query) {
				assert.Equal(t, strings.Index(query, "»"), problems[0].At, query)
				assert.Contains(t, problems[0].Text, want)
				assert.Equal(t, !oneOf(want, "A to Z", "sorts strings by their bytes"), problems[0].Refused, query)
			}
		}
	}
}

func TestSQLiteKnowsTheCaseOfAllLettersOrFails(t *testing.T) {
	p := newPair(t, sqldialect.SQLite, "sqlite://"+t.TempDir()+"/target.db", "C.UTF-8")
	assert.NoError(t, p.compare("SELECT id, s ILIKE 'É%' AS a, lower(nullif(s, 'É')) FROM t"))
	sql, _, _ := translated(t, p.dialect, p.catalog, "SELECT lower(s) FROM t")
	_, _, err := p.rows(p.target, sql, nil)
	assert.ErrorContains(t, err, "beyond ASCII")
}

func TestNullsSortLastWithoutALimit(t *testing.T) {
	sql, _, _ := translated(t, sqldialect.SQLite, catalogWith("C"), "SELECT n FROM t ORDER BY n")
	assert.Contains(t, sql, "NULLS LAST")
}
