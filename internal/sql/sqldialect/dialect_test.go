package sqldialect_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/migrations"
)

func TestDialectsOfMigrations(t *testing.T) {
	for public, d := range map[migrations.Dialect]sqldialect.Dialect{
		migrations.SQLite: sqldialect.SQLite, migrations.Postgres: sqldialect.PostgreSQL, migrations.MySQL: sqldialect.MySQL,
	} {
		require.Equal(t, d, sqldialect.Of(public))
		require.Equal(t, public, migrations.Dialect(d.ID()))
	}
}

func TestQuotesAndPlaceholders(t *testing.T) {
	require.Equal(t, `"a""b", "c"`, sqldialect.PostgreSQL.List(`a"b`, "c"))
	require.Equal(t, "`a``b`", sqldialect.MySQL.Quote("a`b"))
	require.Equal(t, `'it''s \'`, sqldialect.SQLite.QuoteText(`it's \`))
	require.Equal(t, `'it''s \\'`, sqldialect.MySQL.QuoteText(`it's \`))
	require.Equal(t, "a = $1 AND b = $2", sqldialect.PostgreSQL.Placeholders("a = ? AND b = ?"))
	require.Equal(t, "a = ?", sqldialect.MySQL.Placeholders("a = ?"))
}
