package migrations_test

import (
	"context"
	"database/sql"
	"log/slog"
	"path/filepath"
	"regexp"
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

// leaveOut returns what Up says of a database in which an earlier release has left out a migration in Go.
func (p *prices) leaveOut(file string) error {
	goose.ResetGlobalMigrations()
	require.Equal(p.t, 6, p.start())
	_, err := p.db.ExecContext(p.t.Context(), "DELETE FROM waltz_programs")
	require.NoError(p.t, err)

	p.register(file)
	return p.Up(p.t.Context(), p.db)
}

func TestAMigrationInGoThatWasLeftOutRunsOnlyOnRequest(t *testing.T) {
	p := newPrices(t, migrations.SQLite)

	require.ErrorContains(t, p.leaveOut("4_cents.go"), "lacks the migration 4_cents.go")
	require.ErrorContains(t, p.Up(t.Context(), p.db), "migrations.RunRegistered")
	require.ErrorIs(t, p.Check(t.Context(), p.db), migrations.ErrPending)

	p.GoMigrations = migrations.RunRegistered
	require.Equal(t, 600, p.start())
}

func TestAMigrationInGoThatWasDoneByHandIsSkippedAsTheErrorSays(t *testing.T) {
	for _, file := range []string{"2_cents.go", "4_cents.go"} {
		p := newPrices(t, migrations.SQLite)
		statement := regexp.MustCompile(`"(INSERT.*)"`).FindStringSubmatch(p.leaveOut(file).Error())[1]

		_, err := p.db.ExecContext(t.Context(), statement)

		require.NoError(t, err)
		require.Equal(t, 6, p.start())
	}
}

func TestMigrationsInGoRunInTheOrderOfTheirVersions(t *testing.T) {
	for name, d := range map[string]migrations.Dialect{"sqlite": migrations.SQLite, "postgresql": migrations.Postgres, "mariadb": migrations.MySQL} {
		t.Run(name, func(t *testing.T) {
			p := newPrices(t, d)
			p.register("2_cents.go")
			require.Equal(t, 501, p.start())

			p.register("4_last.go")
			require.ErrorContains(t, p.Check(t.Context(), p.db), "4_last.go has not run")
			require.Equal(t, 50100, p.start())
		})
	}
}

func TestAProgramSkipsTheMigrationsOfAnotherOne(t *testing.T) {
	p := newPrices(t, migrations.SQLite)
	p.register("2_cents.go")
	p.GoMigrations = migrations.SkipRegistered

	require.Equal(t, 6, p.start())
	require.Empty(t, p.output.String())
}
