package sourcetypes_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/sinks/internal/sourcetypes"
)

func TestWhatSQLiteOrMySQLWouldMisreadIsRefused(t *testing.T) {
	t.Parallel()
	s := connect(t, servers.PostgreSQL(t).NewDatabase(t))
	s.exec(`CREATE TYPE state AS ENUM ('new', 'paid', 'done'); CREATE FUNCTION round(state) RETURNS int RETURN 1;
		CREATE TABLE t (id int PRIMARY KEY, status state, qty int, big bigint, price numeric(8,2), at timestamptz, local timestamp, day date, span interval)`)
	// A query with » must be refused at that place with the text, and the others must pass.
	judge := func(d sqldialect.Dialect, zone, text string, queries ...string) {
		t.Helper()
		views := sourcetypes.Views{Database: capture.Database{SearchPath: []string{"public"}, TimeZone: zone}}
		views.Selects = []sourcetypes.Select{view("earlier", "SELECT status AS s, sum(big) AS total FROM t GROUP BY 1", true)}
		for i, query := range queries {
			views.Selects = append(views.Selects, view("v"+strings.Repeat("i", i), strings.Replace(query, "»", "", 1), true))
		}
		problems, err := sourcetypes.Target{Dialect: d, Sink: "reports"}.Check(t.Context(), nil, s.Conn, views)
		require.NoError(t, err)
		first := map[string]sourcetypes.Problem{}
		for _, p := range problems {
			if _, has := first[p.View]; !has {
				first[p.View] = p
			}
		}
		for i, query := range queries {
			p, refused := first[views.Selects[i+1].View]
			offset := strings.Index(query, "»")
			if assert.Equal(t, offset >= 0, refused, "%s: %s: %v", d, query, p) && refused {
				assert.Equal(t, offset, p.Offset, query)
				assert.Contains(t, p.Text, text, query)
			}
		}
	}
	for _, d := range []sqldialect.Dialect{sqldialect.SQLite, sqldialect.MySQL} {
		judge(d, "UTC", "the source", "SELECT »ifnull(qty, 0) FROM t", "SELECT »round(status) FROM t", "SELECT max(total) FROM earlier")
		judge(d, "UTC", "renamed label", "SELECT id FROM t WHERE status = »'old'")
		judge(d, "Europe/Lisbon", "Europe/Lisbon in the source",
			"SELECT id FROM t WHERE at >= »'2026-12-01'",
			"SELECT »date(at) FROM t",
			"SELECT id FROM t WHERE day < »current_date",
			"SELECT max(at) FROM t WHERE local >= '2026-12-01' AND day > '2026-12-01'")
	}
	assert.Empty(t, s.cells("SELECT FROM pg_class WHERE relname LIKE 'waltz%'"))
}
