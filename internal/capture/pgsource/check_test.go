package pgsource_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/internal/capture/pgsource"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

func TestPrintedSQLMakesTheCheckPass(t *testing.T) {
	d := newDatabase(t)
	const odd = "Sa'les.a\"\\\n\x1b;b"
	table := pgsource.Quote(name(odd))
	d.exec(`CREATE SCHEMA "Sa'les"`,
		"CREATE TABLE "+table+" (id int PRIMARY KEY, v int); INSERT INTO "+table+" VALUES (1, 1)",
		"CREATE TABLE guarded (id int PRIMARY KEY); ALTER TABLE guarded ENABLE ROW LEVEL SECURITY",
		"CREATE TABLE coded (code text NOT NULL UNIQUE)",
		"CREATE TABLE parted (id int PRIMARY KEY) PARTITION BY LIST (id); CREATE TABLE part PARTITION OF parted DEFAULT",
		"ALTER TABLE part REPLICA IDENTITY NOTHING",
		"CREATE TABLE later (id int PRIMARY KEY, v int, secret text)")
	address := d.role()
	conn := d.connect(address)
	needs := []capture.Need{need(odd, "v"), need("guarded"), need("coded", "code"), need("parted")}
	tables := []string{odd, "guarded", "coded", "parted"}

	before := d.inspect(conn, tables...)
	require.Contains(t, before.Unmet(needs[1]), "row security")
	require.Empty(t, before.Find(name("guarded")).Refusal, "rights are no property of a table")
	report := d.check(conn, needs...)
	require.Empty(t, report.Planned)
	require.ErrorContains(t, report.Err(), d.expand(`ALTER ROLE "@role" REPLICATION;`))
	require.NotContains(t, report.Err().Error(), "\x1b")
	require.Contains(t, report.Warnings[0].Text, "max_slot_wal_keep_size")
	require.Empty(t, d.publish(conn, tables...).Planned)

	d.exec(report.SQL()...)
	require.ErrorContains(t, d.check(conn, needs...).Err(), "a role of its own", "the printed SQL leaves the policies in force")
	d.exec("ALTER ROLE @role BYPASSRLS")
	require.NoError(t, d.check(conn, needs...).Err())
	state := d.inspect(conn, tables...)
	for _, need := range needs {
		require.Empty(t, state.Unmet(need))
		require.NotZero(t, state.Find(need.Table).Identity.Membership)
		_, err := conn.Exec(t.Context(), "TABLE "+pgsource.Quote(state.Find(need.Table).TableName))
		require.NoError(t, err)
	}
	d.exec("UPDATE coded SET code = ''", "DELETE FROM parted")
	replication, err := d.source(address).ConnectReplication(t.Context())
	require.NoError(t, err)
	require.NoError(t, replication.Close(t.Context()))

	// Rights on the used columns are enough, and the look notices them.
	needs = append(needs, need("later", "v"))
	state = d.inspect(conn, "later")
	d.exec("GRANT SELECT (id, v) ON later TO @role")
	look, err := conn.Look(t.Context(), state)
	require.NoError(t, err)
	require.NotEqual(t, state.Look.Digest, look.Digest)
	report = d.check(conn, needs...)
	require.Equal(t, []string{d.expand(`ALTER PUBLICATION @pub ADD TABLE ONLY "public"."later"`)}, report.SQL())
	require.Equal(t, name("later"), *report.Problems[0].Table)
}

func TestPrintedSQLRepairsAPublication(t *testing.T) {
	d := newDatabase(t)
	conn := d.connect(d.role())
	d.exec("CREATE TABLE t (id int PRIMARY KEY, v int); CREATE TABLE keyless (v int)", "GRANT SELECT ON t TO @role; ALTER ROLE @role REPLICATION")
	for publication, problem := range map[string]string{
		"FOR TABLE t (id)":                               "column list",
		"FOR TABLE t WHERE (v > 0)":                      "row filter",
		"FOR TABLE t, keyless WITH (publish = 'insert')": "options",
		"FOR TABLE t WITH (publish_via_partition_root)":  "options",
		"FOR TABLE t, keyless":                           "updates and deletes fail",
		"FOR ALL TABLES":                                 "FOR ALL TABLES",
		"":                                               "lacks public.t",
	} {
		d.exec("DROP PUBLICATION IF EXISTS @pub; CREATE PUBLICATION @pub " + publication)
		report := d.check(conn, need("t", "v"))
		require.ErrorContains(t, report.Err(), problem)
		d.exec(report.SQL()...)
		require.NoError(t, d.check(conn, need("t", "v")).Err(), publication)
		require.NotZero(t, d.inspect(conn, "t").Tables[0].Identity.Membership, publication)
		d.exec("UPDATE t SET v = 1; UPDATE keyless SET v = 1")
	}
}

func TestPrintedSQLSetsUpTheServer(t *testing.T) {
	testrun.Long(t)
	testrun.Also(testrun.OnPostgreSQL)
	server := dbtest.PostgreSQL(t)
	d := open(t, server, server.URL("postgres"))
	restart := func(sql ...string) {
		d.exec(sql...)
		require.NoError(t, server.Stop())
		require.NoError(t, server.Start())
		d = open(t, server, d.url)
	}
	d.exec("CREATE TABLE t (id int PRIMARY KEY) PARTITION BY LIST (id)")
	d.publish(d.connect(d.url), "t")

	restart("ALTER SYSTEM SET wal_level = minimal", "ALTER SYSTEM SET max_wal_senders = 0", "ALTER SYSTEM SET max_replication_slots = 0")
	report := d.check(d.connect(d.url), need("t"))
	require.Len(t, report.Problems, 3)
	restart(append(report.SQL(), report.Warnings[0].SQL...)...)
	conn := d.connect(d.url)
	report = d.check(conn, need("t"))
	require.Empty(t, report.Problems)
	require.Empty(t, report.Warnings)

	restart("ALTER SYSTEM SET synchronous_standby_names = 'ANY 1 (a, *)'")
	require.ErrorContains(t, d.check(d.connect(d.url), need("t")).Err(), "synchronous_standby_names")
}
