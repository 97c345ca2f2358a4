package mysql

import (
	"bytes"
	"database/sql"
	"log/slog"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/killtest"
)

// disguised is a database that a test makes look like another engine.
type disguised struct {
	*testing.T
	address string
	db      *sql.DB
}

// disguise returns a new database behind a proxy, which replaces a text in statements with one of the same length.
func disguise(t *testing.T, text, replacement string) *disguised {
	t.Helper()
	direct := servers.MariaDB(t).NewDatabase(t)
	db, err := OpenDB(direct)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, db.Close()) })

	proxy, stop := dbtest.Intercept(t, direct, func(piece []byte) bool {
		copy(piece, bytes.ReplaceAll(piece, []byte(text), []byte(replacement)))
		return true
	})
	t.Cleanup(stop)
	return &disguised{t, proxy, db}
}

func (d *disguised) exec(query string, args ...any) {
	d.Helper()
	_, err := d.db.ExecContext(d.Context(), query, args...)
	require.NoError(d, err)
}

// open opens and closes a view, and returns the warnings that it logs.
func (d *disguised) open(name string) (string, error) {
	d.Helper()
	var out logged
	logger := slog.New(slog.NewTextHandler(&out, &slog.HandlerOptions{Level: slog.LevelWarn}))

	view, err := OpenLog(d.Context(), killtest.HitLog(1, 1), d.address, applier.Options{Name: name, Logger: logger})
	if err == nil {
		require.NoError(d, view.Close())
	}
	return out.String(), err
}

// likeVitess returns a keyspace without shards, in a cluster whose other keyspace has two.
func likeVitess(t *testing.T) *disguised {
	t.Helper()
	d := disguise(t, "SHOW VITESS_SHARDS", "SELECT * FROM shrd")
	d.exec("CREATE TABLE shrd (shard varchar(100) PRIMARY KEY)")
	d.exec("INSERT INTO shrd VALUES (concat(database(), '2/-80')), (concat(database(), '2/80-'))")
	return d
}

func (d *disguised) addShards(names ...string) {
	d.Helper()
	for _, name := range names {
		d.exec("INSERT INTO shrd VALUES (concat(database(), '/', ?))", name)
	}
}

func TestVitessWithOneShardIsAccepted(t *testing.T) {
	d := likeVitess(t)
	d.addShards("-")

	warnings, err := d.open("v")

	require.NoError(t, err)
	require.NotContains(t, warnings, "Vitess")
}

func TestANewViewOnShardedVitessIsRefused(t *testing.T) {
	d := likeVitess(t)
	d.addShards("-80", "80-")

	_, err := d.open("v")

	var setting *SettingError
	require.ErrorAs(t, err, &setting)
	require.ErrorContains(t, err, "is split into 2 shards")
	require.ErrorContains(t, err, "use an unsharded keyspace")
	_, err = d.db.ExecContext(t.Context(), "SELECT 1 FROM waltz_high_water_marks")
	require.ErrorContains(t, err, "doesn't exist")
}

func TestVitessIsCheckedForAnAddressWithoutAKeyspace(t *testing.T) {
	d := likeVitess(t)
	db, err := OpenDB(d.address)
	require.NoError(t, err)
	defer db.Close()
	a, err := parse(d.address)
	require.NoError(t, err)
	a.config.DBName = "@primary"
	check := func() (string, error) {
		var out logged
		err := a.checkVitess(t.Context(), db, applier.Options{Name: "v", Logger: slog.New(slog.NewTextHandler(&out, nil))})
		return out.String(), err
	}

	_, err = check()
	require.ErrorContains(t, err, "is split into 2 shards", "the only keyspace is sharded")

	d.addShards("-")
	warnings, err := check()
	require.NoError(t, err, "the tables may be in the unsharded keyspace")
	require.Contains(t, warnings, "the address names no keyspace")

	d.exec("DELETE FROM shrd WHERE shard LIKE '%2/80-'")
	warnings, err = check()
	require.NoError(t, err)
	require.Empty(t, warnings)
}

func TestAViewThatHasServedOnVitessOnlyWarns(t *testing.T) {
	d := likeVitess(t)
	killtest.HitTables(t, d.db)
	run(t, killtest.HitLog(1, 1), d.address, applier.Options{Name: "served"}).wait(0, 0)
	_, err := d.open("idle")
	require.NoError(t, err)

	d.addShards("-80", "80-")

	warnings, err := d.open("served")
	require.NoError(t, err)
	require.Contains(t, warnings, "is split into 2 shards")
	_, err = d.open("idle")
	require.ErrorContains(t, err, "is split into 2 shards")
}

func TestAFailedCheckForVitessStopsNothing(t *testing.T) {
	t.Run("the shards are unknown", func(t *testing.T) {
		d := likeVitess(t)
		d.exec("DROP TABLE shrd")

		warnings, err := d.open("v")

		require.NoError(t, err)
		require.Contains(t, warnings, "can't tell whether the database is a sharded keyspace of Vitess")
	})

	t.Run("the marks are unknown", func(t *testing.T) {
		d := likeVitess(t)
		_, err := d.open("v")
		require.NoError(t, err)
		d.addShards("-80", "80-")
		d.exec("ALTER TABLE waltz_high_water_marks RENAME COLUMN high_water_mark TO hidden")
		a, err := parse(d.address)
		require.NoError(t, err)

		require.NoError(t, a.migrate(t.Context(), applier.Options{Name: "v"}))
	})

	t.Run("the server is not Vitess", func(t *testing.T) {
		warnings, err := disguise(t, "", "").open("v")

		require.NoError(t, err)
		require.NotContains(t, warnings, "Vitess")
	})
}

// likeTiDB returns a database whose server reports a version.
func likeTiDB(t *testing.T, version string) *disguised {
	t.Helper()
	d := disguise(t, "VERSION()", "claimed()")
	d.exec("CREATE FUNCTION claimed() RETURNS text NO SQL RETURN " + version)
	return d
}

func TestTiDBIsNamedAsUntested(t *testing.T) {
	_, err := likeTiDB(t, "'8.0.11-TiDB-v8.5.0'").open("v")
	require.ErrorContains(t, err, "Waltz is untested on TiDB")
	require.NotContains(t, err.Error(), "upgrade")

	// An operator can make TiDB report a later version of MySQL.
	warnings, err := likeTiDB(t, "concat(VERSION(), '-TiDB')").open("v")
	require.NoError(t, err)
	require.Contains(t, warnings, "the server is TiDB, on which Waltz is untested")
}
