package ivm

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

func TestAReportDoesNotCalculateWithTheTextOfATime(t *testing.T) {
	stays := Table{Name: "stays", Label: "stays", Key: []string{"id"}, Named: 1, Columns: []Column{
		{Name: "id", Type: schema.Type{Kind: schema.Int64}},
		{Name: "a", Type: schema.Type{Kind: schema.Timestamp}},
		{Name: "b", Type: schema.Type{Kind: schema.Timestamp}},
	}}
	refuses := func(d sqldialect.Dialect, foreign bool, sql string) bool {
		views := []Definition{{Name: "stays", SQL: "SELECT id, a, b FROM stays"}, {Name: "r", SQL: sql, Materialized: true}}
		_, problems := Compile(&Catalog{Dialect: d, Prefix: "waltz_x", Foreign: foreign, Tables: []Table{stays}, Views: views})
		return slices.ContainsFunc(problems, func(p Problem) bool { return !p.Warning })
	}
	for _, sql := range []string{
		"SELECT count(*) AS n FROM stays WHERE b - a > 0",
		"SELECT a + 1 AS n FROM stays",
		"SELECT date(b) - date(a) AS n FROM stays",
		"SELECT max(b) - min(a) AS n FROM stays",
		"SELECT a - lag(b) OVER (ORDER BY id) AS n FROM stays",
		"SELECT latest - 1 AS n FROM (SELECT max(b) AS latest FROM stays) AS x",
		"SELECT id FROM stays WHERE a > current_date - 1",
	} {
		require.False(t, refuses(sqldialect.PostgreSQL, false, sql), sql)
		for _, d := range []sqldialect.Dialect{sqldialect.SQLite, sqldialect.MySQL} {
			require.True(t, refuses(d, false, sql), sql)
			require.False(t, refuses(d, true, sql), "the SQL may be meant for another database: %s", sql)
		}
	}
	require.True(t, refuses(sqldialect.SQLite, false, "SELECT avg(a) AS n FROM stays"))
	require.False(t, refuses(sqldialect.SQLite, false, "SELECT sum(unixepoch(b) - unixepoch(a)) AS n FROM stays WHERE unixepoch(a) > unixepoch('now') - 60"))
	require.False(t, refuses(sqldialect.SQLite, false, "SELECT sum(id) OVER (ORDER BY a) - count(a) OVER (ORDER BY a) AS n FROM stays"))
	require.False(t, refuses(sqldialect.MySQL, false, "SELECT TIMESTAMPDIFF(SECOND, a, b + INTERVAL id DAY) / 60 AS n FROM stays WHERE a > now() - INTERVAL 1 DAY"))
}
