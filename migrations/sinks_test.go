package migrations_test

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/migrations"
)

// The migrations of the registry leave the version of the appliers' schema alone, and keep a registry
// that exists.
func TestRegistryHasItsOwnVersions(t *testing.T) {
	testrun.Also(testrun.OnMySQL)
	onAll(t, func(t *testing.T, db *database) {
		db.up(t)
		before := db.recorded(t)
		m, err := migrations.New(db.DB, db.dialect, migrations.Options{Sinks: true})
		require.NoError(t, err)
		require.ErrorContains(t, m.Check(t.Context()), "waltz migrate up --sinks")
		_, err = m.Up(t.Context())
		require.NoError(t, err)

		db.exec(t, "INSERT INTO waltz_sinks VALUES ('sales', 1, '', '', '[]', '[]', 1, 1, 0, 1)", "DROP TABLE waltz_sinks_version")
		_, err = m.Up(t.Context())
		require.NoError(t, err)
		require.NoError(t, m.Check(t.Context()))
		require.Equal(t, []string{"sales"}, db.column(t, "SELECT name FROM waltz_sinks"))
		require.Equal(t, before, db.recorded(t))
	})
}

func TestLockNeedsNoDDLIfItsTableExists(t *testing.T) {
	onAll(t, func(t *testing.T, db *database) {
		db.up(t)
		limited := db.withoutDDL(t)
		if db.dialect == migrations.Postgres {
			db.exec(t, "GRANT SELECT, INSERT, UPDATE ON waltz_schema_lock TO PUBLIC")
		}
		require.NoError(t, limited.migrator(t).While(t.Context(), func(context.Context) error { return nil }))
	})
}

func TestUpWithSafeUpdates(t *testing.T) {
	testrun.Also(testrun.OnMySQL)
	db := newDatabase(t, migrations.MySQL)
	db.SetMaxOpenConns(1)
	db.exec(t, "SET SESSION sql_safe_updates = 1")
	db.up(t)
	require.Equal(t, []string{"1"}, db.column(t, "SELECT @@sql_safe_updates"))
}
