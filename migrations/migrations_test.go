package migrations_test

import (
	"fmt"
	"io/fs"
	"testing"
	"testing/fstest"

	"github.com/pressly/goose/v3"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/migrations"
)

var waltzTables = []string{
	"waltz_dead_letters", "waltz_heartbeats", "waltz_high_water_marks", "waltz_keys", "waltz_migrations", "waltz_programs", "waltz_reaction_errors",
	"waltz_schema_lock", "waltz_service_copies", "waltz_service_kinds", "waltz_service_names", "waltz_service_records", "waltz_service_tables",
	"waltz_sinks", "waltz_view_kinds",
}

func TestUpFromEmpty(t *testing.T) {
	onAll(t, func(t *testing.T, db *database) {
		m := db.migrator(t)
		pending, err := m.HasPending(t.Context())
		require.NoError(t, err)
		require.True(t, pending)
		var schema *migrations.SchemaError
		require.ErrorAs(t, m.Check(t.Context()), &schema)
		require.ErrorContains(t, schema, "version 0 of 6")
		require.ErrorContains(t, schema, "pending: 00001_high_water_marks.sql, 00002_keys.sql, 00003_dead_letters.sql, 00004_open_letters.sql, 00005_stamp.sql, 00006_all_tables.sql")
		require.Empty(t, db.tables(t), "looking changes nothing")

		done, err := m.Up(t.Context())
		require.NoError(t, err)
		require.Len(t, done, 6)
		require.ElementsMatch(t, waltzTables, db.tables(t))
		require.Equal(t, all(m), db.recorded(t))
		require.NoError(t, m.Check(t.Context()))
		status, err := m.Status(t.Context())
		require.NoError(t, err)
		for _, s := range status {
			require.True(t, s.Applied, s.Name)
		}
		done, err = m.Up(t.Context())
		require.NoError(t, err)
		require.Empty(t, done)
	})
}

// Migrates from each old version.
func TestUpFromEachVersion(t *testing.T) {
	onAll(t, func(t *testing.T, db *database) {
		m := db.migrator(t)
		for version := range m.Known() {
			files := fstest.MapFS{}
			exported, err := m.SQL(1, 0, migrations.Goose)
			require.NoError(t, err)
			for _, f := range exported[:version] {
				files[f.Name] = &fstest.MapFile{Data: []byte(f.SQL)}
			}
			if version > 0 {
				_, err = appGoose(t, db, files).Up(t.Context())
				require.NoError(t, err)
			}
			require.Len(t, db.up(t), int(m.Known()-version))
			db.empty(t)
		}
	})
}

// Migrates views that had dead letters before these were counted.
func TestOpenLettersAreCounted(t *testing.T) {
	onAll(t, func(t *testing.T, db *database) {
		m := db.migrator(t)
		exported, err := m.SQL(1, 3, migrations.Goose)
		require.NoError(t, err)
		files := fstest.MapFS{}
		for _, f := range exported {
			files[f.Name] = &fstest.MapFile{Data: []byte(f.SQL)}
		}
		_, err = appGoose(t, db, files).Up(t.Context())
		require.NoError(t, err)
		require.NoError(t, db.insertRow(t, "balances"))
		require.NoError(t, db.insertRow(t, "others"))
		now := map[migrations.Dialect]string{migrations.SQLite: "0", migrations.Postgres: "now()", migrations.MySQL: "utc_timestamp(3)"}[db.dialect]
		blob := map[migrations.Dialect]string{migrations.SQLite: "x''", migrations.Postgres: "''", migrations.MySQL: "''"}[db.dialect]
		for id, state := range []string{"dead", "held", "retry", "discarded"} {
			db.exec(t, fmt.Sprintf("INSERT INTO waltz_dead_letters VALUES ('balances', 2147483647, 2147483647, %d, '%s', 1, '', '', '', %s, %s, '', '', '', '', %[4]s, 1, '', '')", id, state, blob, now))
		}
		db.up(t)
		require.Equal(t, []string{"3", "0"}, db.column(t, "SELECT open_letters FROM waltz_high_water_marks ORDER BY name"))
	})
}

func TestPartialUpGoesOn(t *testing.T) {
	for _, d := range []migrations.Dialect{migrations.SQLite, migrations.Postgres} { // MySQL takes a table that is there for the right one
		t.Run(string(d), func(t *testing.T) {
			db := newDatabase(t, d)
			db.exec(t, "CREATE TABLE waltz_keys (x int)") // in the way of the second one
			done, err := db.migrator(t).Up(t.Context())
			require.ErrorContains(t, err, "00002_keys.sql failed, the ones before it are applied; the next attempt goes on from there")
			require.Len(t, done, 1)
			db.exec(t, "DROP TABLE waltz_keys")
			require.Len(t, db.up(t), 5)
		})
	}
}

// The application's own goose uses the same version numbers in the same
// database. The order of the two does not matter, for up and for down.
func TestBesideTheApplicationsOwn(t *testing.T) {
	files := fstest.MapFS{
		"00001_accounts.sql": {Data: []byte("-- +goose Up\nCREATE TABLE accounts (id int);\n-- +goose Down\nDROP TABLE accounts;\n")},
		"00002_entries.sql":  {Data: []byte("-- +goose Up\nCREATE TABLE entries (id int);\n-- +goose Down\nDROP TABLE entries;\n")},
	}
	for name, first := range map[string]bool{"framework first": true, "application first": false} {
		t.Run(name, func(t *testing.T) {
			onAll(t, func(t *testing.T, db *database) {
				if first {
					db.up(t)
				}
				app := appGoose(t, db, files)
				results, err := app.Up(t.Context())
				require.NoError(t, err)
				require.Len(t, results, 2)
				if !first {
					require.Len(t, db.up(t), 6)
				}
				require.NoError(t, db.migrator(t).Check(t.Context()))
				_, err = app.DownTo(t.Context(), 0)
				require.NoError(t, err)
				require.NoError(t, db.migrator(t).Check(t.Context()))
				require.ElementsMatch(t, append([]string{"goose_db_version"}, waltzTables...), db.tables(t))
			})
		})
	}
}

var gooseDialects = map[migrations.Dialect]goose.Dialect{
	migrations.SQLite: goose.DialectSQLite3, migrations.Postgres: goose.DialectPostgres, migrations.MySQL: goose.DialectMySQL,
}

// appGoose is goose as an application uses it, with its default table.
func appGoose(t *testing.T, db *database, files fs.FS) *goose.Provider {
	t.Helper()
	p, err := goose.NewProvider(gooseDialects[db.dialect], db.DB, files)
	require.NoError(t, err)
	return p
}

func TestNewerSchemaIsRefused(t *testing.T) {
	onAll(t, func(t *testing.T, db *database) {
		db.up(t)
		db.exec(t, "INSERT INTO waltz_migrations (version_id, is_applied) VALUES (7, true)")
		m := db.migrator(t)
		_, err := m.Up(t.Context())
		for _, err := range []error{m.Check(t.Context()), err} {
			require.ErrorContains(t, err, "version 7, newer than the 6 that this program knows")
		}
		version, err := m.Version(t.Context())
		require.NoError(t, err)
		require.EqualValues(t, 7, version)
	})
}
