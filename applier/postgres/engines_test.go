package postgres

import (
	"bytes"
	"log/slog"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/internal/test/killtest"
)

// citusCatalog models Citus on its coordinator, which is node 0. The function place gives a table one
// more shard, with a copy on each of some nodes.
const citusCatalog = `
CREATE TABLE pg_dist_local_group AS SELECT 0 AS groupid;
CREATE TABLE pg_dist_shard (logicalrelid regclass, shardid bigint GENERATED ALWAYS AS IDENTITY);
CREATE TABLE pg_dist_placement (shardid bigint, groupid integer);
ALTER TABLE pg_dist_local_group SET SCHEMA pg_catalog;
ALTER TABLE pg_dist_shard SET SCHEMA pg_catalog;
ALTER TABLE pg_dist_placement SET SCHEMA pg_catalog;
CREATE FUNCTION place(t regclass, VARIADIC nodes integer[]) RETURNS void LANGUAGE sql AS $$
	WITH shard AS (INSERT INTO pg_dist_shard VALUES (t) RETURNING shardid)
	INSERT INTO pg_dist_placement SELECT shardid, unnest(nodes) FROM shard $$;
CREATE TABLE seats (id integer);
CREATE SCHEMA other;
CREATE TABLE other.seats (id integer);
SET allow_system_table_mods = on;
`

// openLogged opens and closes a view, and returns the warnings that it logs.
func openLogged(t *testing.T, address, name string) (string, error) {
	t.Helper()
	var out bytes.Buffer
	logger := slog.New(slog.NewTextHandler(&out, &slog.HandlerOptions{Level: slog.LevelWarn}))

	view, err := OpenLog(t.Context(), killtest.HitLog(1, 1), address, applier.Options{Name: name, Logger: logger})
	if err == nil {
		require.NoError(t, view.Close())
	}
	return out.String(), err
}

func TestANewViewOnCitus(t *testing.T) {
	const wholeSchema = "SELECT place(oid, 1) FROM pg_class WHERE relkind = 'r' AND relnamespace = 'public'::regnamespace"
	for name, c := range map[string]struct{ layout, refusal, warning string }{
		"no table of Citus":                   {},
		"a table of another schema":           {layout: "SELECT place('other.seats', 1), place('other.seats', 2)"},
		"a local table":                       {layout: "SELECT place('seats', 0)"},
		"a reference table with a local copy": {layout: "SELECT place('seats', 0, 1, 2)"},

		"a single node":        {layout: "SELECT place('seats', 0), place('seats', 0)", warning: "keep all their shards on one node"},
		"a distributed schema": {layout: wholeSchema, warning: "keep all their shards on one node"},
		"an unknown catalog":   {layout: "ALTER TABLE pg_dist_placement DROP groupid", warning: "can't tell whether Citus"},

		"a distributed table":                    {layout: "SELECT place('seats', 0), place('seats', 1)", refusal: "(seats)"},
		"a reference table without a local copy": {layout: "SELECT place('seats', 1, 2)", refusal: "(seats)"},
		"a table of Waltz":                       {layout: "SELECT place('waltz_keys', 1)", refusal: "(waltz_keys)"},
	} {
		t.Run(name, func(t *testing.T) {
			address := migrated(t)
			_, err := connect(t, address).Exec(t.Context(), citusCatalog+c.layout)
			require.NoError(t, err)

			warnings, err := openLogged(t, address, "v")

			if c.refusal != "" {
				require.ErrorContains(t, err, "Citus")
				require.ErrorContains(t, err, c.refusal)
				require.ErrorContains(t, err, "undistribute_table")
				return
			}
			require.NoError(t, err)
			if c.warning == "" {
				require.Empty(t, warnings)
			}
			require.Contains(t, warnings, c.warning)
		})
	}
}

func TestAViewThatHasServedOnCitusOnlyWarns(t *testing.T) {
	address := migrated(t)
	newHits(t, address)
	view := runView(t, killtest.HitLog(1, 1), address, applier.Options{Name: "served"}, applier.On(killtest.HitKind, kills.ApplyHit))
	require.NoError(t, view.WaitFor(t.Context(), 0, 0))
	_, err := openLogged(t, address, "idle")
	require.NoError(t, err)

	_, err = connect(t, address).Exec(t.Context(), citusCatalog+"SELECT place('seats', 1), place('seats', 2)")
	require.NoError(t, err)

	warnings, err := openLogged(t, address, "served")
	require.NoError(t, err)
	require.Contains(t, warnings, "undistribute_table")
	_, err = openLogged(t, address, "idle")
	require.ErrorContains(t, err, "Citus")
}

// likeCockroachDB returns a database whose settings are those of CockroachDB, which reports a version of PostgreSQL.
func likeCockroachDB(t *testing.T, version string) string {
	t.Helper()
	address := migrated(t)
	conn := connect(t, address)
	_, err := conn.Exec(t.Context(), `
		CREATE FUNCTION current_setting(name text, missing_ok boolean = false) RETURNS text LANGUAGE sql AS $$
			SELECT CASE name WHEN 'crdb_version' THEN 'CockroachDB CCL v25.1.0' WHEN 'server_version_num' THEN '`+version+`'
			ELSE pg_catalog.current_setting(name, missing_ok) END $$;
		ALTER DATABASE `+conn.Config().Database+` SET search_path = public, pg_catalog`)
	require.NoError(t, err)
	return address
}

func TestCockroachDBIsNamedAsUntested(t *testing.T) {
	_, err := openLogged(t, likeCockroachDB(t, "130000"), "v")
	require.ErrorContains(t, err, "the server is CockroachDB, on which Waltz is untested")

	warnings, err := openLogged(t, likeCockroachDB(t, "140000"), "v")
	require.NoError(t, err)
	require.Contains(t, warnings, "the server is CockroachDB, on which Waltz is untested")
}
