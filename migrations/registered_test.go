package migrations_test

import (
	"context"
	"database/sql"
	"log/slog"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/pressly/goose/v3"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/mysql"
	"github.com/waltz-log/waltz/applier/postgres"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/migrations"
)

// The tests of this file are not parallel, because goose's registry is global.

// prices is a program with the SQL files 1 and 3, and its database.
type prices struct {
	migrations.Program
	t      *testing.T
	db     *sql.DB
	output strings.Builder
}

func newPrices(t *testing.T, d migrations.Dialect) *prices {
	p := &prices{t: t}
	p.Program = migrations.Program{Dialect: d, Logger: slog.New(slog.NewTextHandler(&p.output, nil)), Files: fstest.MapFS{
		"1_items.sql": {Data: []byte("-- +goose Up\nCREATE TABLE items (price int);\nINSERT INTO items VALUES (5);\n")},
		"3_fee.sql":   {Data: []byte("-- +goose Up\nUPDATE items SET price = price + 1;\n")},
	}}

	var err error
	switch d {
	case migrations.Postgres:
		p.db, err = postgres.OpenDB(servers.PostgreSQL(t).NewDatabase(t))
	case migrations.MySQL:
		p.db, err = mysql.OpenDB(servers.MariaDB(t).NewDatabase(t))
	default:
		p.db, err = sqlite.OpenDB(filepath.Join(t.TempDir(), "view.db"))
	}
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, p.db.Close()) })
	return p
}

// register makes a migration that converts the prices to cents the only one in goose's registry.
func (p *prices) register(file string) {
	goose.ResetGlobalMigrations()
	p.t.Cleanup(goose.ResetGlobalMigrations)
	goose.AddNamedMigrationContext(file, func(ctx context.Context, tx *sql.Tx) error {
		_, err := tx.ExecContext(ctx, "UPDATE items SET price = price * 100")
		return err
	}, nil)
}

// start migrates and checks the database, and returns the price.
func (p *prices) start() (price int) {
	p.t.Helper()
	require.NoError(p.t, p.Up(p.t.Context(), p.db))
	require.NoError(p.t, p.Check(p.t.Context(), p.db))
	require.NoError(p.t, p.db.QueryRowContext(p.t.Context(), "SELECT price FROM items").Scan(&price))
	return price
}

func TestAMigrationInGoRunsOrStopsTheFilesAfterIt(t *testing.T) {
	for name, d := range map[string]migrations.Dialect{"sqlite": migrations.SQLite, "postgresql": migrations.Postgres, "mariadb": migrations.MySQL} {
		t.Run(name, func(t *testing.T) {
			p := newPrices(t, d)
			p.register("2_cents.go")

			for range 2 {
				require.ErrorContains(t, p.Up(t.Context(), p.db), "2_cents.go")
			}
			require.ErrorIs(t, p.Check(t.Context(), p.db), migrations.ErrPending)

			p.GoMigrations = migrations.RunRegistered
			require.Equal(t, 501, p.start())

			p.GoMigrations = migrations.WarnOfRegistered
			require.Equal(t, 501, p.start())
			require.Empty(t, p.output.String(), "the database has the migration")
		})
	}
}

func TestADatabaseThatHasPassedAMigrationInGoKeepsStarting(t *testing.T) {
	p := newPrices(t, migrations.SQLite)
	require.Equal(t, 6, p.start())
	p.register("2_cents.go")
	p.Files.(fstest.MapFS)["4_more.sql"] = &fstest.MapFile{Data: []byte("-- +goose Up\nUPDATE items SET price = price + 1;\n")}

	require.Equal(t, 7, p.start())
	require.Regexp(t, "has passed a migration in Go.*2_cents.go", p.output.String())

	p.register("5_cents.go")
	p.GoMigrations = migrations.RunRegistered
	require.ErrorContains(t, p.Check(t.Context(), p.db), "5_cents.go has not run")
	require.Equal(t, 700, p.start())
}

func TestAMigrationInGoThatFillsNoGapIsOnlyNamed(t *testing.T) {
	for _, file := range []string{"4_last.go", "3_of_another_program.go"} {
		p := newPrices(t, migrations.SQLite)
		p.register(file)

		require.Equal(t, 6, p.start())

		require.Regexp(t, "left out.*"+file, p.output.String())
		p.output.Reset()
		require.NoError(t, p.Check(t.Context(), p.db))
		require.Regexp(t, "left out.*"+file, p.output.String(), "an instance may only check")
	}
}

func TestAProgramSkipsTheMigrationsOfAnotherOne(t *testing.T) {
	p := newPrices(t, migrations.SQLite)
	p.register("2_cents.go")
	p.GoMigrations = migrations.SkipRegistered

	require.Equal(t, 6, p.start())
	require.Empty(t, p.output.String())
}
