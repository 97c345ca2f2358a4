package pgsource_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/internal/capture/pgsource"
	"github.com/waltz-log/waltz/internal/test/dbtest"
)

func TestTheAdviceLetsMigrationsPass(t *testing.T) {
	d := newDatabase(t)
	d.exec("CREATE TABLE plain (id int PRIMARY KEY, v int, g int GENERATED ALWAYS AS (v) STORED)",
		"CREATE TABLE parted (id int PRIMARY KEY, v int) PARTITION BY LIST (id); CREATE TABLE part PARTITION OF parted DEFAULT",
		"CREATE TABLE listed (id int PRIMARY KEY, v int); CREATE PUBLICATION other FOR TABLE listed (id)",
		"CREATE TABLE above (id int PRIMARY KEY, v int) PARTITION BY LIST (id); CREATE TABLE below PARTITION OF above DEFAULT",
		"CREATE PUBLICATION rooted FOR TABLE above (id) WITH (publish_via_partition_root)",
		"CREATE TABLE shared (id int PRIMARY KEY, v int); CREATE PUBLICATION whole FOR TABLE shared",
		"CREATE TABLE computed (id int PRIMARY KEY, v int)")
	if d.major >= 18 {
		d.exec("ALTER TABLE computed ADD g int GENERATED ALWAYS AS (v)")
	}
	conn := d.connect(d.url)
	tables := []string{"plain", "parted", "listed", "computed", "below", "shared"}
	advice, err := conn.Migrations(t.Context(), d.inspect(conn, tables...))
	require.NoError(t, err)
	d.exec((&pgsource.Report{Problems: advice}).SQL()...)
	d.publish(conn, tables...)
	d.exec("ALTER TABLE plain DROP CONSTRAINT plain_pkey; ALTER TABLE parted DROP CONSTRAINT parted_pkey")
	d.exec("ALTER TABLE shared ADD g int GENERATED ALWAYS AS (v) STORED")
	for _, table := range tables {
		d.exec("UPDATE " + table + " SET v = 1")
	}
	d.exec("ALTER PUBLICATION @pub DROP TABLE computed; ALTER TABLE computed SET UNLOGGED")
}

func TestRemediesFitTheProvider(t *testing.T) {
	d := newDatabase(t)
	conn := d.connect(d.url)
	for role, remedy := range map[string]string{
		"rds_replication": "parameter group", "cloudsqlsuperuser": "database flag", "azure_pg_admin": "server parameter",
		"neon_superuser": "Neon", "supabase_admin": "--config max_slot_wal_keep_size=10GB",
	} {
		d.exec("CREATE ROLE " + role)
		warning := d.check(conn).Warnings[0]
		d.exec("DROP ROLE " + role)
		require.Contains(t, warning.Text, remedy)
		require.Empty(t, warning.SQL)
	}

	report := d.check(conn)
	conn.CheckStart(t.Context(), report)
	require.NoError(t, report.Err())
	d.exec("ALTER FUNCTION pg_try_advisory_lock(int8) RENAME TO hidden")
	conn.CheckStart(t.Context(), report)
	require.ErrorContains(t, report.Err(), "pg_try_advisory_lock")
}

func TestProxiesAndPoolers(t *testing.T) {
	d := newDatabase(t)
	d.exec("CREATE SCHEMA shop; ALTER DATABASE @db SET statement_timeout = '1h'")
	proxied := dbtest.SessionProxy(t, d.url)
	var timeout string
	require.NoError(t, d.connect(proxied).QueryRow(t.Context(), "SHOW statement_timeout").Scan(&timeout))
	require.Equal(t, "0", timeout)
	nothing := func(*pgsource.Conn) error { return nil }
	err := d.source(proxied+"&search_path=public,shop").With(t.Context(), nothing)
	require.ErrorContains(t, err, "has dropped it")
	require.Equal(t, []string{"shop"}, d.inspect(d.connect(d.url+"&schema=shop")).Database.SearchPath)

	server := servers.PostgreSQL(t)
	pooled := strings.Replace(d.url, server.Addr(), dbtest.PgBouncer(t, server, "transaction").Addr(), 1)
	for _, address := range []string{pooled, dbtest.SessionProxy(t, pooled)} {
		err = d.source(address).With(t.Context(), nothing)
		require.ErrorIs(t, err, pgsource.ErrPooler)
	}
}

func TestAReadYieldsToAMigration(t *testing.T) {
	d := newDatabase(t)
	d.exec("CREATE TABLE a (); CREATE TABLE b ()", "BEGIN; LOCK b")
	require.NoError(t, d.source(d.url).Yielding(t.Context(), func(conn *pgsource.Conn) error {
		_, err := conn.Exec(t.Context(), "SELECT FROM public.a, public.b")
		if err != nil {
			d.exec("LOCK a NOWAIT; COMMIT")
		}
		return err
	}))
}

func TestGeneratedColumnsAreWarnedOfBeforeAnUpgrade(t *testing.T) {
	d := newDatabase(t)
	const columns = " (id int PRIMARY KEY, v int, g int GENERATED ALWAYS AS (v) STORED)"
	d.exec("CREATE TABLE whole"+columns, "ALTER TABLE whole REPLICA IDENTITY FULL", "CREATE TABLE keyed"+columns,
		"CREATE TABLE plain (id int PRIMARY KEY)", "ALTER TABLE plain REPLICA IDENTITY FULL")
	conn := d.connect(d.url)
	warned := func(all []pgsource.Finding) (tables []string) {
		for _, f := range all {
			if strings.Contains(f.Text, "after an upgrade to PostgreSQL 18") {
				tables = append(tables, strings.Fields(f.Text)[0])
			}
		}
		return tables
	}

	report := d.check(conn, capture.Need{Table: name("whole")}, capture.Need{Table: name("keyed")}, capture.Need{Table: name("plain")})
	advice, err := conn.Migrations(t.Context(), d.inspect(conn, "whole", "keyed", "plain"))
	require.NoError(t, err)

	if d.major >= 18 {
		require.Empty(t, warned(append(report.Warnings, advice...)))
		return
	}
	require.Equal(t, []string{"public.whole"}, warned(report.Warnings))
	require.Equal(t, []string{"public.keyed"}, warned(advice), "the advice gives it REPLICA IDENTITY FULL")
}
