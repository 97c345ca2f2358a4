package migrations_test

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/migrations"
)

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
