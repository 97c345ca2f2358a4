package migrations_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/migrations"
)

// Several processes migrate an empty database at the same time. Each migration
// is applied by one of them.
func TestProcessesAtOnce(t *testing.T) {
	for _, d := range dialects {
		t.Run(string(d), func(t *testing.T) {
			for range testrun.Size(1, 4, 4) {
				db := newDatabase(t, d)
				var instances []*instance
				for range 3 {
					instances = append(instances, startInstance(t, db.url, 0))
				}
				for _, i := range instances {
					i.start(t)
				}
				sum := 0
				for _, i := range instances {
					n, _ := i.end(t)
					sum += n
				}
				m := db.migrator(t)
				require.NoError(t, m.Check(t.Context()))
				require.EqualValues(t, m.Known(), sum, "each was applied by one")
				require.Equal(t, all(m), db.recorded(t), "and once")
			}
		})
	}
}

// An instance is killed before each statement that it sends to the database, and
// another one takes over. On MariaDB, this can leave a migration without its version
// row, or a version table without its first row. So there, it is killed before more of the
// statements. The short form of the test leaves out some.
func TestKilledAnywhere(t *testing.T) {
	testrun.Long(t)
	for _, d := range dialects {
		t.Run(string(d), func(t *testing.T) {
			t.Parallel()
			db := newDatabase(t, d)
			unrecorded := 0
			step := testrun.Size(9, 3, 1)
			if d == migrations.MySQL {
				step = testrun.Size(3, 1, 1)
			}
			for at := 1; ; at += step {
				if !killedAt(t, db, at) {
					require.Greater(t, at, 15, "it was killed in many places")
					break
				}
				unrecorded += unrecordedTables(t, db)
				next := openDatabase(t, db.url)
				next.up(t)
				require.NoError(t, next.Close())
				m := db.migrator(t)
				require.NoError(t, m.Check(t.Context()), "killed at %d", at)
				require.Equal(t, all(m), db.recorded(t), "killed at %d", at)
				db.empty(t)
			}
			if d == migrations.MySQL {
				require.GreaterOrEqual(t, unrecorded, 3/step, "DDL commits by itself: that is what this test is for")
			} else {
				require.Zero(t, unrecorded, "a migration and its version are one transaction")
			}
		})
	}
}

// killedAt runs an instance that is killed, unless it ends before that.
func killedAt(t *testing.T, db *database, at int) bool {
	t.Helper()
	i := startInstance(t, db.url, at)
	i.start(t)
	applied, killed := i.end(t)
	if !killed {
		require.EqualValues(t, db.migrator(t).Known(), applied)
	}
	return killed
}

// unrecordedTables counts the tables whose migration is not recorded. Each of the
// first three migrations makes one table, and no other does.
func unrecordedTables(t *testing.T, db *database) int {
	t.Helper()
	version, err := db.migrator(t).Version(t.Context())
	require.NoError(t, err)
	made := 0
	for _, name := range db.tables(t) {
		if name != migrations.LockTable && name != migrations.VersionTable {
			made++
		}
	}
	return made - min(int(version), 3)
}
