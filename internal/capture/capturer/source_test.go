package capturer_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/capture/pgsource"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

func TestASwitchoverWhileTheLogHangs(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	old := dbtest.PostgreSQL(t)
	next := old.Standby(t)
	r := rigAt(t, next.FailoverURL(old, "postgres"), oneTable, map[string][]string{"t": {"v"}})
	source, err := pgsource.New(r.url, name)
	require.NoError(t, err)
	r.start()
	r.agree()
	r.await("no host has a stray", func() bool { return len(source.Strays(r.ctx())) == 0 })
	r.faults.Delay(time.Hour)
	r.exec("ALTER TABLE t ALTER v TYPE numeric USING v + 1; UPDATE t SET v = 1")
	r.await("the session waits for the log", func() bool { return r.capturer.Status().Lag > 0 && r.capturer.Status().CopiesStarted > 1 })
	require.NoError(t, old.Stop())
	require.NoError(t, r.stop())
	require.NoError(t, next.Promote())
	require.Contains(t, source.Strays(r.ctx()), pgsource.Stray{Host: old.Addr(), Unknown: true})

	require.NoError(t, old.Start())
	require.NoError(t, source.With(r.ctx(), func(conn *pgsource.Conn) error {
		require.Empty(t, conn.RemoveStrays(r.ctx()), "another capturer may use a primary")
		return nil
	}))
	r.await("the slot is reported", func() bool {
		strays := source.Strays(r.ctx())
		return len(strays) == 1 && strays[0] == pgsource.Stray{Host: old.Addr(), Behind: true}
	})
}

// The proxy is like Neon's, the missing function like Aurora's, and the catalogs like those of Citus and TimescaleDB.
func TestAHostedSource(t *testing.T) {
	t.Parallel()
	r := newRig(t, oneTable+"ALTER FUNCTION pg_last_wal_replay_lsn RENAME TO hidden", map[string][]string{"t": {"v"}})
	r.options.Source = dbtest.SessionProxy(t, r.url) + "&schema=public&keepalives=1&connection_limit=5"
	r.start()
	r.agree()
	refused := func(why string) {
		r.until("the table is refused", func() bool { return strings.Contains(r.manifest.Problem, why) })
	}
	r.exec("CREATE TABLE pg_dist_partition (logicalrelid regclass); ALTER TABLE pg_dist_partition SET SCHEMA pg_catalog; SET allow_system_table_mods = on")
	r.agree()
	r.exec("INSERT INTO pg_dist_partition VALUES ('t')")
	refused("Citus")
	r.exec(`DELETE FROM pg_dist_partition; CREATE SCHEMA _timescaledb_catalog;
		CREATE TABLE _timescaledb_catalog.hypertable AS SELECT 'public'::name AS schema_name, 't'::name AS table_name`)
	refused("hypertable")
}

func TestAKeyThatReturnsWhileItsTableIsUnpublished(t *testing.T) {
	t.Parallel()
	r := newRig(t, oneTable, map[string][]string{"t": {"v"}})
	r.exec(`CREATE FUNCTION rekey() RETURNS event_trigger LANGUAGE plpgsql AS
		'BEGIN ALTER TABLE public.t ADD PRIMARY KEY (id, v); EXCEPTION WHEN invalid_table_definition THEN END';
		CREATE EVENT TRIGGER rekey ON ddl_command_end WHEN TAG IN ('ALTER PUBLICATION') EXECUTE FUNCTION rekey()`)
	r.start()
	r.agree()
	r.exec("ALTER TABLE t DROP CONSTRAINT t_pkey")
	r.agree()
}
