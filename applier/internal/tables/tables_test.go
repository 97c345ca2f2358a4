package tables

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// Texts for operators are cut to the size of their column, and never in the middle of
// a character.
func TestFit(t *testing.T) {
	require.Equal(t, "abc", Fit("abc", 3))
	require.Equal(t, "ab", Fit("abc", 2))
	require.Equal(t, "日", Fit("日本", 5))
	require.Equal(t, "a\uFFFD", Fit("a\xff", 10))
}

func TestDialects(t *testing.T) {
	numbered := Tables{Dialect: sqldialect.PostgreSQL, Phrases: Phrases{Now: "n()", Milliseconds: "? * ms"}}
	require.Equal(t, "a = $1 + $2 * ms AND b = $3, n()", numbered.write("a = ? + {milliseconds} AND b = ?, {now}"))
}
