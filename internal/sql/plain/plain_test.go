package plain

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/sqlcases"
)

func TestOnlyASemicolonInCodeEndsAQuery(t *testing.T) {
	for _, d := range sqlcases.Dialects() {
		for _, c := range sqlcases.Of(d) {
			got := Bind(d, "app", []View{{Name: "t", SQL: "SELECT 1"}}, View{SQL: c.SQL() + "FROM app" + c.Gap + ".t; SELECT 2"})
			require.Equal(t, "WITH "+d.Quote("t")+" AS (SELECT 1\n) "+c.SQL()+"FROM t", got, d)
		}
	}
}
