package migrations_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/testrun"
)

// An earlier release has had a version table of another name, and only some of the tables. Its processes must still
// find their versions.
func TestTheVersionsAndTablesOfAnEarlierReleaseAreAdopted(t *testing.T) {
	testrun.Also(testrun.OnMySQL)
	onAll(t, func(t *testing.T, db *database) {
		const formerVersions = "SELECT version_id FROM waltz_schema_version ORDER BY 1"
		db.up(t)
		db.exec(t, "CREATE TABLE waltz_schema_version AS SELECT * FROM waltz_migrations WHERE version_id <= 5", "DROP TABLE waltz_migrations",
			"DROP TABLE waltz_view_kinds", "DROP TABLE waltz_heartbeats", "DROP TABLE waltz_programs",
			"INSERT INTO waltz_service_records VALUES ('seats', '{}')")
		before := db.column(t, formerVersions)
		m := db.migrator(t)
		require.ErrorContains(t, m.Check(t.Context()), "pending: 00006_all_tables.sql")

		require.Len(t, db.up(t), 1)

		require.NoError(t, m.Check(t.Context()))
		require.Equal(t, []string{"seats"}, db.column(t, "SELECT service FROM waltz_service_records"))
		require.Subset(t, db.tables(t), []string{"waltz_view_kinds", "waltz_heartbeats", "waltz_programs"})
		require.Equal(t, before, db.column(t, formerVersions))

		db.exec(t, "INSERT INTO waltz_service_kinds VALUES ('seats', 'sold'), ('Seats', 'sold'), ('seats', 'Sold')")
		require.Len(t, db.column(t, "SELECT kind FROM waltz_service_kinds WHERE service = 'seats'"), 2, "names are compared exactly")

		db.exec(t, "DROP TABLE waltz_reaction_errors")
		require.ErrorContains(t, m.Check(t.Context()), "pending: 00006_all_tables.sql")
		db.up(t)
		require.Contains(t, db.tables(t), "waltz_reaction_errors")
	})
}
