package sqllex_test

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/sqlcases"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

var servers dbtest.Servers

func TestMain(m *testing.M) {
	testrun.Also(testrun.OnMySQL)
	testrun.Also(testrun.OnPostgreSQL)
	os.Exit(servers.Run(m))
}

func TestDatabasesAgreeWithTheCases(t *testing.T) {
	for _, system := range dbtest.Systems() {
		t.Run(system, func(t *testing.T) {
			d, address := newDatabase(t, system)
			db, err := sqldb.Open(address)
			require.NoError(t, err)
			defer db.Close()
			for _, c := range sqlcases.Of(d) {
				rows, err := db.QueryContext(t.Context(), c.SQL())
				require.NoError(t, err, "%q", c.SQL())
				names, err := rows.Columns()
				require.NoError(t, err)
				var value string
				require.True(t, rows.Next(), "%q", c.SQL())
				require.NoError(t, rows.Scan(&value))
				require.NoError(t, rows.Close())
				require.Equal(t, []string{c.Name.Value}, names, "%q", c.SQL())
				require.Equal(t, c.String.Value, value, "%q", c.SQL())
			}
		})
	}
}

func newDatabase(t *testing.T, system string) (_ sqldialect.Dialect, address string) {
	if system == "sqlite" {
		return sqlite, "sqlite://" + t.TempDir() + "/test.db"
	}
	testrun.Long(t)
	if system == "postgresql" {
		return postgres, servers.PostgreSQL(t).NewDatabase(t)
	}
	return mysql, servers.MariaDB(t).NewDatabase(t)
}
