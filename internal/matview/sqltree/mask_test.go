package sqltree

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/sqlcases"
)

func TestCommentsAndStringsEndWhereTheDatabaseEndsThem(t *testing.T) {
	for _, d := range sqlcases.Dialects() {
		for _, c := range sqlcases.Of(d) {
			sql := "SELECT" + c.Gap + c.String.SQL + " AS a" + c.Gap + "FROM t LIMIT 7"
			query, err := Parse(d, sql)
			require.NoError(t, err, "%s: %q", d, sql)
			require.EqualValues(t, 7, query.Limit, "%s: %q", d, sql)
		}
	}
}
