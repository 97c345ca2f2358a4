package migrations_test

import (
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/mysql"
	"github.com/waltz-log/waltz/migrations"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

func TestAMigrationThatWouldLoseItsLockOfTheMarksIsRefusedBesideAView(t *testing.T) {
	const (
		up            = "-- +goose Up\n"
		noTransaction = "-- +goose NO TRANSACTION\n"
		fill          = "SELECT count(*) FROM waltz_high_water_marks\nFOR UPDATE;\nINSERT INTO items VALUES (1);\n"
	)
	address := servers.MariaDB(t).NewDatabase(t)
	db, err := mysql.OpenDB(address)
	require.NoError(t, err)
	defer db.Close()
	program := programWith(migrations.MySQL, "items")
	migrate := func(name, text string) error {
		program.Files.(fstest.MapFS)["sql/"+name] = &fstest.MapFile{Data: []byte(text)}
		return program.Up(t.Context(), db)
	}

	require.NoError(t, migrate("2_old.sql", noTransaction+up+fill), "a new database has no applier to hold off")
	view, err := mysql.Open(t.Context(), waltztest.New(t, 1).Client(), address, applier.Options{Name: "shop"})
	require.NoError(t, err)
	defer view.Close()
	require.NoError(t, program.Up(t.Context(), db), "the file has run")

	require.ErrorContains(t, migrate("3_fill.sql", noTransaction+up+"-- Begin with the lock.\n"+fill), "3_fill.sql locks waltz_high_water_marks")
	require.NoError(t, migrate("3_fill.sql", up+fill))
	require.NoError(t, migrate("4_own.sql", noTransaction+up+"START TRANSACTION;\n"+fill+"COMMIT;\n"))
	require.NoError(t, migrate("5_down.sql", noTransaction+up+"DO 1;\n-- +goose Down\n"+fill))

	var fills int
	require.NoError(t, db.QueryRowContext(t.Context(), "SELECT count(*) FROM items").Scan(&fills))
	require.Equal(t, 3, fills)
}
