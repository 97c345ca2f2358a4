package sqlcatalog_test

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/ops/viewdb"
	"github.com/waltz-log/waltz/internal/sql/sqlcatalog"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

var servers dbtest.Servers

func TestMain(m *testing.M) {
	testrun.Also(testrun.OnMySQL)
	testrun.Also(testrun.OnPostgreSQL)
	os.Exit(servers.Run(m))
}

func TestCatalog(t *testing.T) {
	for _, system := range dbtest.Systems() {
		t.Run(system, func(t *testing.T) {
			if system != "sqlite" {
				testrun.Long(t)
			}
			require.NoError(t, viewdb.With(newDatabase(t, system), func(db viewdb.DB) error {
				testCatalog(t, db)
				waits, err := db.Catalog().AwaitsStandby(t.Context())
				require.False(t, waits)
				return err
			}))
		})
	}
}

func newDatabase(t *testing.T, system string) string {
	switch system {
	case "postgresql":
		return servers.PostgreSQL(t).NewDatabase(t)
	case "mariadb":
		return servers.MariaDB(t).NewDatabase(t)
	}
	file := t.TempDir() + "/test.db"
	require.NoError(t, os.WriteFile(file, nil, 0o600))
	return "sqlite://" + file
}

func testCatalog(t *testing.T, db viewdb.DB) {
	must := func(value any, err error) any {
		t.Helper()
		require.NoError(t, err)
		return value
	}
	ctx := t.Context()
	statements := []string{
		"CREATE TABLE seats (id INTEGER PRIMARY KEY, hall VARCHAR(20) NOT NULL DEFAULT 'main', place INTEGER, UNIQUE (place, hall))",
		"CREATE TABLE sales (seat INTEGER, FOREIGN KEY (seat) REFERENCES seats (id))",
		"CREATE VIEW halls AS SELECT hall FROM seats",
	}
	for _, s := range statements {
		require.NoError(t, sqltable.Standard(db.Pool).Exec(ctx, s))
	}
	c := db.Catalog()
	require.Equal(t, true, must(c.Exists(ctx, "halls")))
	require.Equal(t, false, must(c.Exists(ctx, "seat")))
	require.Equal(t, true, must(c.Readable(ctx, "seats")))
	require.Equal(t, false, must(c.Readable(ctx, "seat")))
	require.Contains(t, must(c.Schemas(ctx)), must(c.Schema(ctx)))
	require.Equal(t, []sqlcatalog.Relation{{Name: "halls", View: true}, {Name: "sales"}, {Name: "seats"}}, must(c.Relations(ctx)))
	require.Equal(t, []sqlcatalog.Relation{{Name: "sales"}, {Name: "halls", View: true}}, must(c.Created(ctx, append(statements[1:], "CREATE TABLE gone (x int)"))))
	require.ElementsMatch(t, [][]string{{"id"}, {"hall", "place"}}, must(c.UniqueKeys(ctx, "seats")))
	require.Equal(t, []string{"sales"}, must(c.Referrers(ctx, "seats")))
	require.Empty(t, must(c.Columns(ctx, "", "seat")))

	columns, err := c.Columns(ctx, "", "seats")
	require.NoError(t, err)
	require.Len(t, columns, 3)
	require.Equal(t, "hall", columns[1].Name)
	require.Contains(t, columns[1].Declared, "(20)")
	require.Equal(t, []bool{true, true, false, false}, []bool{columns[1].NotNull, columns[1].HasDefault, columns[2].NotNull, columns[2].HasDefault})
}
