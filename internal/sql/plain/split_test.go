package plain

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

func TestSplit(t *testing.T) {
	for query, want := range map[string]Clauses{
		`SELECT FROM t /* /* a */ ; */ ORDER BY offset`: {From: "FROM t", Order: []string{"offset"}},
		`SELECT 1`: {Outputs: []string{"1"}},
		`select distinct "a,b", f(c, 'order by') AS "limit" from t -- order by x`: {Outputs: []string{`"a,b"`, `f(c, 'order by') AS "limit"`}, From: "from t"},
		`WITH w AS (SELECT a FROM t ORDER BY a LIMIT 1) SELECT a IS DISTINCT FROM b, rank() OVER (ORDER BY a) FROM w ORDER BY 2 DESC, g(a, b) LIMIT 3;`: {
			Outputs: []string{"a IS DISTINCT FROM b", "rank() OVER (ORDER BY a)"}, From: "FROM w", Order: []string{"2 DESC", "g(a, b)"}, Limited: true,
		},
		`SELECT DISTINCT ON (a) a, t.offset FROM t ORDER BY a, t.offset`: {Outputs: []string{"a", "t.offset"}, From: "FROM t", Order: []string{"a", "t.offset"}},
		`(SELECT a FROM t) UNION (SELECT b FROM u) ORDER BY a`:           {Order: []string{"a"}},
	} {
		require.Equal(t, want, Split(sqldialect.PostgreSQL, query), query)
	}
	got := Split(sqldialect.SQLite, `SELECT offset FROM t ORDER BY a LIMIT 3`)
	require.Equal(t, Clauses{Outputs: []string{"offset"}, From: "FROM t", Order: []string{"a"}, Limited: true}, got)
}
