package sqldb_test

import (
	"context"
	"crypto/rand"
	"net/url"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/appliertest"
	"github.com/waltz-log/waltz/applier/mysql"
	"github.com/waltz-log/waltz/applier/postgres"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/internal/sql/sqlcatalog"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/migrations"
	"github.com/waltz-log/waltz/waltz"
)

// view has the methods that the appliers of all databases have in common.
type view interface {
	Run(ctx context.Context) error
	WaitFor(ctx context.Context, p waltz.Partition, id waltz.ID) error
	Close() error
}

func openView(t *testing.T, address string, log applier.Log, mode applier.MigrateMode) (view, error) {
	o := applier.Options{Name: "balances", Migrate: mode}
	switch {
	case postgres.IsURL(address):
		return postgres.OpenLog(t.Context(), log, address, o)
	case mysql.IsURL(address):
		return mysql.OpenLog(t.Context(), log, address, o)
	default:
		return sqlite.OpenLog(t.Context(), log, address, o)
	}
}

// With MigrateCheck, an applier is not ready before the schema is. It says which migrations are
// pending. Once the schema is ready, the applier needs no DDL rights.
//
// In package migrations, this test would make Go compile the appliers and services a second time.
func TestAppliersCheck(t *testing.T) {
	t.Run("sqlite", func(t *testing.T) { appliersCheck(t, "sqlite://"+filepath.Join(t.TempDir(), "app.db")) })
	t.Run("postgres", func(t *testing.T) { appliersCheck(t, servers.PostgreSQL(t).NewDatabase(t)) })
	t.Run("mysql", func(t *testing.T) { appliersCheck(t, servers.MariaDB(t).NewDatabase(t)) })
}

func appliersCheck(t *testing.T, address string) {
	log := appliertest.NewLog("log", 1)
	db := open(t, address)
	dialect, err := sqldb.DialectOf(address)
	require.NoError(t, err)

	_, err = openView(t, address, log, applier.MigrateCheck)
	var schema *migrations.SchemaError
	require.ErrorAs(t, err, &schema)
	require.ErrorContains(t, err, "pending: 00001_high_water_marks.sql, 00002_keys.sql, 00003_dead_letters.sql, 00004_open_letters.sql, 00005_stamp.sql")
	tables, err := sqlcatalog.On(sqltable.Standard(db), sqldialect.Of(dialect)).Relations(t.Context())
	require.NoError(t, err)
	require.Empty(t, tables)

	migrator, err := migrations.New(db, dialect, migrations.Options{})
	require.NoError(t, err)
	_, err = migrator.Up(t.Context())
	require.NoError(t, err)
	for _, mode := range []applier.MigrateMode{applier.MigrateCheck, applier.MigrateAuto} {
		v, err := openView(t, withoutDDL(t, address), log, mode)
		require.NoError(t, err)
		applyOne(t, v, log)
		require.NoError(t, v.Close())
	}

	require.NoError(t, sqldb.Exec(t.Context(), address, "INSERT INTO waltz_migrations (version_id, is_applied) VALUES (99, true)"))
	for _, mode := range []applier.MigrateMode{applier.MigrateCheck, applier.MigrateAuto} {
		_, err := openView(t, address, log, mode)
		require.ErrorContains(t, err, "version 99, newer than")
	}
}

// withoutDDL returns the address for a new user, who has only the rights that package migrations documents.
func withoutDDL(t *testing.T, address string) string {
	if sqlite.IsURL(address) {
		return address
	}
	u, err := url.Parse(address)
	require.NoError(t, err)
	user := "applier_" + strings.ToLower(rand.Text()[:8])
	u.User = url.UserPassword(user, "secret")

	statements := []string{
		"CREATE ROLE " + user + " LOGIN PASSWORD 'secret'",
		"GRANT USAGE ON SCHEMA public TO " + user,
		"GRANT SELECT, INSERT, UPDATE, DELETE ON waltz_high_water_marks, waltz_keys, waltz_dead_letters, waltz_view_kinds, waltz_heartbeats TO " + user,
		"GRANT SELECT ON waltz_migrations TO " + user,
	}
	if mysql.IsURL(address) {
		statements = []string{
			"CREATE USER " + user + " IDENTIFIED BY 'secret'",
			"GRANT SELECT, INSERT, UPDATE, DELETE ON " + u.Path[1:] + ".* TO " + user,
		}
	}
	require.NoError(t, sqldb.Exec(t.Context(), address, statements...))
	return u.String()
}

func applyOne(t *testing.T, v view, log *appliertest.Log) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- v.Run(ctx) }()
	id := log.Append(0, waltz.Transaction{Header: 1, Key: "key", Data: []byte("data")})
	require.NoError(t, v.WaitFor(t.Context(), 0, id))
	cancel()
	<-ended
}
