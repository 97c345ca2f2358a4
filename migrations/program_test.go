package migrations_test

import (
	"fmt"
	"path/filepath"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/waltz-log/waltz/applier/postgres"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/migrations"
)

func programWith(d migrations.Dialect, tables ...string) migrations.Program {
	files := fstest.MapFS{}
	for i, name := range tables {
		files[fmt.Sprintf("sql/%d_%s.sql", i+1, name)] = &fstest.MapFile{Data: []byte("-- +goose Up\nCREATE TABLE " + name + " (n int);\n")}
	}
	return migrations.Program{Dialect: d, Files: files, Folder: "sql"}
}

func TestAProgramStartsAfterItsMigrationsAndAfterARollback(t *testing.T) {
	db, err := sqlite.OpenDB(filepath.Join(t.TempDir(), "view.db"))
	require.NoError(t, err)
	defer db.Close()
	first, second := programWith(migrations.SQLite, "items"), programWith(migrations.SQLite, "items", "orders")

	require.ErrorIs(t, first.Check(t.Context(), db), migrations.ErrPending)
	require.ErrorContains(t, first.Check(t.Context(), db), "check its address")
	_, err = db.ExecContext(t.Context(), "SELECT * FROM goose_db_version")
	require.ErrorContains(t, err, "no such table", "a check writes nothing")

	require.NoError(t, first.Up(t.Context(), db))
	require.ErrorIs(t, second.Check(t.Context(), db), migrations.ErrPending)
	require.ErrorContains(t, second.Check(t.Context(), db), "2_orders.sql has not run")
	require.NoError(t, second.Up(t.Context(), db))

	require.NoError(t, second.Check(t.Context(), db))
	require.NoError(t, first.Check(t.Context(), db))
	require.NoError(t, first.Up(t.Context(), db))
	_, err = db.ExecContext(t.Context(), "SELECT * FROM orders, waltz_high_water_marks, waltz_heartbeats, waltz_view_kinds")
	require.NoError(t, err)
}

func TestSeveralProcessesMigrateAProgramAtOnce(t *testing.T) {
	address := servers.PostgreSQL(t).NewDatabase(t)
	var all errgroup.Group
	for range 4 {
		db, err := postgres.OpenDB(address)
		require.NoError(t, err)
		defer db.Close()
		all.Go(func() error { return programWith(migrations.Postgres, "items", "orders").Up(t.Context(), db) })
	}
	require.NoError(t, all.Wait())
}

func TestAProgramWithoutMigrationsNamesItsFolder(t *testing.T) {
	db, err := sqlite.OpenDB(filepath.Join(t.TempDir(), "view.db"))
	require.NoError(t, err)
	defer db.Close()
	misspelled := programWith(migrations.SQLite, "items")
	misspelled.Folder = "slq"

	require.ErrorContains(t, misspelled.Up(t.Context(), db), `the folder "slq"`)
}
