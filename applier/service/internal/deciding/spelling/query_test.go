package spelling

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/test/sqlcases"
)

func TestComparisons(t *testing.T) {
	for query, want := range map[string]string{
		`SELECT n FROM t WHERE k = ?`: "t.k = 1",
		`SELECT '?', n /* ? */ FROM "my t" WHERE a = ? AND (? = "my k") -- k = ?`: "my t.a = 1; my t.my k = 2",
		`SELECT 1 FROM a x LEFT JOIN s.b AS y ON x.id = y.id WHERE y.k IN ($2)`:   "b.k = 2",
		`SELECT 1 FROM a, b WHERE b.k = ANY($1::uuid) OR a.k IS :key`:             "b.k = 1::uuid; a.k = key",
		`SELECT (SELECT n FROM a WHERE k = ?), (SELECT n FROM b WHERE k = ?)`:     "a.k = 1; b.k = 2",
		`SELECT 1 FROM t WHERE lower(k) = lower(trim(CAST(? AS varchar(9))))`:     "t.k = lower(trim(1))::varchar",
		`SELECT 1 FROM t WHERE k = BINARY ?`:                                      "t.k = 1::binary",
		`SELECT 1 FROM t WHERE md5(k) = ? OR k = ? || 'x' OR k > ? OR k = f(?)`:   "",
	} {
		var got []string
		for _, c := range comparisons(tokens(sqldialect.SQLite, query)) {
			got = append(got, strings.TrimSuffix(fmt.Sprintf("%s.%s = %s::%s", c.tables[0].table, c.column.path[len(c.column.path)-1], folded(c.key.folds, c.key.place), c.key.cast), "::"))
		}
		require.Equal(t, want, strings.Join(got, "; "), query)
		for end := range query {
			comparisons(tokens(sqldialect.PostgreSQL, query[:end])) // must end, and not panic
		}
	}
}

func TestNoCommentOrQuoteHidesAComparison(t *testing.T) {
	for d, key := range map[sqldialect.Dialect]string{sqldialect.SQLite: "@key", sqldialect.PostgreSQL: "ANY(@key::uuid[])", sqldialect.MySQL: "?"} {
		for _, c := range sqlcases.Of(d) {
			query := c.SQL() + "FROM t WHERE " + c.Name.SQL + c.Gap + "= " + key
			found := comparisons(tokens(d, query))
			require.Len(t, found, 1, "%s: %q", d, query)
			require.Equal(t, []string{c.Name.Value}, found[0].column.path, "%s: %q", d, query)
		}
	}
}

func TestOwnedIsBounded(t *testing.T) {
	var o Owned
	o.Add("used")
	o.Add("unused")
	for n := range ownedBytesMax / 1000 {
		o.Add(fmt.Sprintf("%1000d", n))
		require.True(t, o.Has("used"))
	}
	require.False(t, o.Has("unused"))
}
