package crosscheck

import (
	"database/sql"
	"os"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/test/dbtest"
)

var servers dbtest.Servers

func TestMain(m *testing.M) { os.Exit(servers.Run(m)) }

func TestOnlyASmallDifferenceIsRounding(t *testing.T) {
	begin := func(address string) *sql.Tx {
		db, err := sqldb.Open(address)
		require.NoError(t, err)
		t.Cleanup(func() { db.Close() })
		tx, err := db.BeginTx(t.Context(), nil)
		require.NoError(t, err)
		return tx
	}
	s := &Session{o: Options{Dialect: sqldialect.SQLite, Progress: func(string) {}, BytesMax: 1 << 20}}
	s.source = begin(servers.PostgreSQL(t).NewDatabase(t))
	s.Target = begin("sqlite://" + t.TempDir() + "/target.db")
	for _, c := range []struct{ selected, near, far string }{
		{"avg(n)", "2.0000000000001", "2.01"},
		{"avg(n)", "'2.000000000001'", "'4471.0000'"},
		{"sum(0.33333333333333333333333333333333333)", "'0.666666666666666666666666666666'", "'0.6666'"},
		{"sum(n::real)", "4.0002", "4.1"},
		{"max(n * interval '1 day')", "'72:00:00'", "'3'"},
		{"sum(n * interval '1 hour')", "'04:00:00'", "'four'"},
		{"jsonb_build_array(sum(n / 3::float8))", "'[1.3333333333333335]'", "'[1.3334]'"},
	} {
		for _, stored := range []string{c.near, c.far} {
			_, err := s.Target.ExecContext(t.Context(), "DROP VIEW IF EXISTS v; CREATE VIEW v AS SELECT "+stored+" AS x")
			require.NoError(t, err)
			found, err := s.View(t.Context(), View{Name: "v", Select: "SELECT " + c.selected + " AS x FROM (VALUES (1), (3)) AS t (n)"})
			require.NoError(t, err)
			assert.Equal(t, stored == c.far, len(found.Wrong) > 0 && found.Doubt == "", "%s is %s: %+v", c.selected, stored, found)
		}
	}
}
