package pgsource_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/capture/pgsource"
)

// The table t, of which id and v are captured.
const (
	plain       = "CREATE TABLE t (id int PRIMARY KEY, v int, w int); INSERT INTO t VALUES (1, 1, 1)"
	toasted     = "CREATE TABLE t (id int PRIMARY KEY, w text); INSERT INTO t VALUES (1, ''); ALTER TABLE t ADD v int DEFAULT 1"
	enum        = "CREATE TYPE e AS ENUM ('a', 'b'); CREATE TABLE t (id int PRIMARY KEY, v e)"
	nested      = "CREATE TYPE e AS ENUM ('a'); CREATE TYPE c AS (e e[]); CREATE DOMAIN d AS c; CREATE TABLE t (id int PRIMARY KEY, v d)"
	partitioned = `CREATE TABLE t (id int PRIMARY KEY, v int DEFAULT 1, w text) PARTITION BY LIST (id);
		CREATE TABLE a PARTITION OF t FOR VALUES IN (1); INSERT INTO t VALUES (1, 1)`
	attachB = "ALTER TABLE t ATTACH PARTITION b FOR VALUES IN (2)"
)

func typed(v string) string { return "CREATE TABLE t (id int PRIMARY KEY, v " + v + ")" }

func TestSchemaChanges(t *testing.T) {
	d := newDatabase(t)
	d.role()
	d.exec("ALTER DATABASE @db SET search_path = first, public", "SET search_path = first, public")
	conn := d.connect(d.url)
	// In ddl, | separates transactions. Without a reason, the change does not matter.
	for _, c := range []struct{ table, ddl, reason string }{
		{plain, "UPDATE t SET v = 2 | VACUUM (FREEZE, ANALYZE) t | VACUUM FULL t | CLUSTER t USING t_pkey | TRUNCATE t", ""},
		{plain, "CREATE UNIQUE INDEX ON t (v) | REINDEX TABLE CONCURRENTLY t | ALTER INDEX t_pkey RENAME TO k", ""},
		{plain, "GRANT SELECT ON t TO @role | GRANT UPDATE (v) ON t TO @role | ALTER TABLE t OWNER TO @role", ""},
		{plain, "ALTER TABLE t ADD x float8 DEFAULT random() | ALTER TABLE t ALTER w TYPE text | ALTER TABLE t DROP w", ""},
		{plain, "ALTER TABLE t ALTER v SET DEFAULT 5, ALTER v SET NOT NULL, ALTER v SET STATISTICS 7, ADD CHECK (v > 0)", ""},
		{plain, "CREATE TABLE u (id int PRIMARY KEY REFERENCES t) | ALTER PUBLICATION @pub ADD TABLE u", ""},
		{plain, "VACUUM (FULL, FREEZE) pg_attribute, pg_publication", ""},
		{plain, "ALTER TABLE t REPLICA IDENTITY FULL | COMMENT ON COLUMN t.v IS 'v' | ALTER TABLE t ALTER v TYPE int USING CAST(v AS int)", ""},
		{plain, "ALTER TABLE t ALTER v SET DEFAULT 5 | ALTER TABLE t ALTER v DROP DEFAULT", ""},
		{toasted, "ALTER TABLE t ADD x float8 DEFAULT random()", ""},
		{toasted, "VACUUM FULL t", ""},
		{toasted, "ALTER TABLE t ALTER v SET DEFAULT 2", ""},
		{partitioned, "CREATE TABLE b PARTITION OF t FOR VALUES IN (2) | INSERT INTO t VALUES (2)", ""},
		{partitioned, "CREATE TABLE b PARTITION OF t DEFAULT PARTITION BY LIST (id); CREATE TABLE c PARTITION OF b DEFAULT; INSERT INTO t VALUES (2)", ""},
		{partitioned, "CREATE TABLE b (LIKE t INCLUDING ALL) | " + attachB, ""},
		{partitioned, "VACUUM FULL t | ALTER TABLE a RENAME TO z | TRUNCATE t", ""},

		{plain, "ALTER TABLE t RENAME v TO x", ""},
		{plain, "ALTER TABLE t RENAME v TO x; ALTER TABLE t ADD v int", "swapped names"},
		{plain, "ALTER TABLE t RENAME v TO x | ALTER TABLE t RENAME x TO v", ""},
		{plain, "ALTER TABLE t DROP v, ADD v int", "was dropped"},
		{plain, "ALTER TABLE t ALTER v TYPE bigint", "another type"},
		{plain, "ALTER TABLE t ALTER v TYPE int USING v * 100", "was altered"},
		{plain, "ALTER TABLE t ALTER v TYPE int USING v * 100, ALTER v SET DEFAULT 3", "rewritten"},
		{toasted, "ALTER TABLE t ALTER v TYPE int USING v * 100 | VACUUM FULL t", "rewritten"},
		{partitioned, "ALTER TABLE t ALTER v TYPE int USING v * 100", "rewritten"},
		{plain, "ALTER TABLE t RENAME TO x", "dropped or renamed"},
		{plain, "ALTER TABLE t RENAME TO x | ALTER TABLE x RENAME TO t", "was renamed"},
		{plain, "ALTER SCHEMA public RENAME TO first; CREATE SCHEMA public", ""},
		{plain, "CREATE TABLE x (LIKE t INCLUDING ALL); DROP TABLE t; ALTER TABLE x RENAME TO t", "replaced"},
		{plain, "CREATE SCHEMA first; CREATE VIEW first.t AS SELECT 1", "replaced"},
		{plain, "ALTER TABLE t DROP CONSTRAINT t_pkey", "can't be captured"},
		{plain, "ALTER TABLE t DROP CONSTRAINT t_pkey | ALTER TABLE t ADD PRIMARY KEY (id, v)", "another key"},
		{plain, "CREATE TABLE child () INHERITS (t)", "inherited"},
		{plain, "CREATE TABLE child () INHERITS (t) | DROP TABLE child", "inherited"},
		{plain, "ALTER PUBLICATION @pub DROP TABLE t | ALTER PUBLICATION @pub ADD TABLE t", "not in the publication"},
		{plain, "ALTER PUBLICATION @pub SET TABLE t WHERE (id > 1)", "not in the publication"},
		{plain, "ALTER PUBLICATION @pub SET (publish = 'insert') | ALTER PUBLICATION @pub SET (publish = 'insert, update, delete, truncate')", "publication was changed"},
		{plain, "DROP PUBLICATION @pub | CREATE PUBLICATION @pub FOR TABLE t", "publication was changed"},
		{enum, "ALTER TYPE e ADD VALUE 'c' BEFORE 'a' | ALTER TYPE e ADD VALUE 'd' | ALTER TYPE e RENAME TO f", ""},
		{enum, "ALTER TYPE e RENAME VALUE 'b' TO 'x' | ALTER TYPE e ADD VALUE 'b'", "type was changed"},
		{typed("varchar(5)"), "ALTER TABLE t ALTER v TYPE varchar(9)", ""},
		{typed("varchar(5)"), `CREATE DOMAIN d AS text COLLATE "C"; ALTER TABLE t ALTER v TYPE d`, ""},
		{typed("varchar(5)"), "ALTER TABLE t ALTER v TYPE text USING upper(v)", "rewritten"},
		{typed("numeric(5,2)"), "ALTER TABLE t ALTER v TYPE numeric(9,2)", ""},
		{typed("numeric(5,2)"), "ALTER TABLE t ALTER v TYPE numeric(9,3)", "another type"},
		{typed("timestamp(0)"), "ALTER TABLE t ALTER v TYPE timestamp(3)", ""},
		{typed("timestamp"), "SET LOCAL timezone = 'UTC'; ALTER TABLE t ALTER v TYPE timestamptz", "another type"},
		{typed("cidr"), "ALTER TABLE t ALTER v TYPE inet", "another type"},
		{enum, "ALTER TYPE e RENAME VALUE 'a' TO 'x' | ALTER TYPE e RENAME VALUE 'x' TO 'a'", "type was changed"},
		{nested, "ALTER TYPE e RENAME VALUE 'a' TO 'x'", "type was changed"},
		{nested, "ALTER TYPE c ADD ATTRIBUTE n int", "type was changed"},
		{partitioned, "ALTER TABLE a REPLICA IDENTITY NOTHING", "can't be captured"},
		{partitioned, "ALTER PUBLICATION @pub ADD TABLE a WHERE (id > 1)", "not in the publication"},
	} {
		t.Run(c.ddl, func(t *testing.T) {
			d := d.in(t)
			d.exec("DROP SCHEMA IF EXISTS first, public CASCADE; CREATE SCHEMA public; DROP PUBLICATION IF EXISTS @pub", c.table, "CREATE PUBLICATION @pub FOR TABLE t")
			before := d.inspect(conn, "t")
			was := stored(t, before.Find(name("t")))
			require.NotZero(t, was.Identity.Membership)
			look, err := conn.Look(t.Context(), before)
			require.NoError(t, err)
			require.Equal(t, before.Look.Digest, look.Digest)

			d.exec(strings.Split(c.ddl, "|")...)
			look, err = conn.Look(t.Context(), before)
			require.NoError(t, err)
			reason := pgsource.Changed(was, d.inspect(conn, "t").Find(name("t")), []int{was.Column("v").Number})
			if c.reason == "" {
				require.Empty(t, reason)
				return
			}
			require.Contains(t, reason, c.reason)
			require.NotEqual(t, before.Look.Digest, look.Digest)
		})
	}
}
