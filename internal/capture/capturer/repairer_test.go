package capturer_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

// recount makes the table total have the number of rows in p, in the same transaction.
const recount = "; UPDATE total SET n = (SELECT count(*) FROM p)"

func newPartitionRig(t *testing.T) *rig {
	r := newRig(t, `
		CREATE TABLE p (id int, day int, land text, v int, PRIMARY KEY (id, day, land)) PARTITION BY RANGE (day, id);
		CREATE TABLE big PARTITION OF p FOR VALUES FROM (MINVALUE, MINVALUE) TO (1, 0);
		CREATE TABLE p1 PARTITION OF p FOR VALUES FROM (1, 0) TO (2, 6);
		CREATE TABLE p2 PARTITION OF p FOR VALUES FROM (2, 6) TO (4, MINVALUE) PARTITION BY LIST (land);
		CREATE TABLE p2a PARTITION OF p2 FOR VALUES IN ('it''s, (a)', '', NULL);
		CREATE TABLE p2b PARTITION OF p2 DEFAULT PARTITION BY HASH (id);
		CREATE TABLE h0 PARTITION OF p2b FOR VALUES WITH (MODULUS 2, REMAINDER 0);
		CREATE TABLE h1 PARTITION OF p2b FOR VALUES WITH (MODULUS 2, REMAINDER 1);
		CREATE TABLE future PARTITION OF p FOR VALUES FROM (8, 0) TO (9, 0);
		CREATE TABLE rest PARTITION OF p DEFAULT;
		INSERT INTO p SELECT generate_series(1, 300), 0, '', 0;
		INSERT INTO p SELECT *, 0 FROM generate_series(1, 10) id, generate_series(1, 5) day, unnest('{"it''s, (a)", b}'::text[]);
		CREATE TABLE total (n int PRIMARY KEY); INSERT INTO total VALUES (0)`+recount,
		map[string][]string{"p": {"v"}, "total": nil})
	r.check = func() error {
		if got, want := fmt.Sprint(len(r.mirror("p").rows)), r.mirror("total").lines()[0]; got != want {
			return fmt.Errorf("p has %s rows, and the source had %s", got, want)
		}
		return nil
	}
	r.options.ChunkBytes = 1000
	r.start()
	r.agree()
	return r
}

func TestAPartitionConcernsOnlyItsRows(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	r := newPartitionRig(t)
	id := r.id("p")
	// Several transactions, which | separates, run while the capturer is stopped.
	for _, sql := range []string{
		"ALTER TABLE p DETACH PARTITION p1; INSERT INTO p VALUES (1, 1, 'b', 7)",
		"DELETE FROM p WHERE day = 1; INSERT INTO p1 SELECT generate_series(11, 150), 1, '', 1; ALTER TABLE p ATTACH PARTITION p1 FOR VALUES FROM (1, 0) TO (2, 6)",
		"ALTER TABLE p1 SET UNLOGGED | UPDATE p1 SET v = 2 | ALTER TABLE p1 SET LOGGED",
		"ALTER TABLE p2b DETACH PARTITION h0",
		"ALTER TABLE p2b ATTACH PARTITION h0 FOR VALUES WITH (MODULUS 2, REMAINDER 0)",
		"TRUNCATE p2a; INSERT INTO p VALUES (1, 3, '', 3)",
		"ALTER TABLE p DETACH PARTITION p2 | DELETE FROM p2 WHERE id > 7 | ALTER TABLE p ATTACH PARTITION p2 FOR VALUES FROM (2, 6) TO (4, 0)",
		"TRUNCATE rest | CREATE TABLE p4 PARTITION OF p FOR VALUES FROM (4, 0) TO (5, 0) | INSERT INTO p VALUES (1, 4, '', 4), (1, 5, '', 5)",
		"UPDATE p SET v = 5 WHERE day > 1 | DROP TABLE p2, rest | ALTER TABLE p ALTER v SET DEFAULT 1",
	} {
		puts := r.ops[capture.Put]
		transactions := strings.Split(sql, "|")
		if len(transactions) > 1 {
			r.halt()
		}
		for _, transaction := range transactions {
			r.exec(transaction + recount)
		}
		if len(transactions) > 1 {
			r.start()
		}
		r.agree()
		require.Equal(t, id, r.id("p"), sql)
		require.Less(t, r.ops[capture.Put]-puts, 300, sql)
	}
}

func TestARangeThatEndsAtInfinityExcludesIt(t *testing.T) {
	t.Parallel()
	r := newRig(t, `CREATE TABLE p (k numeric PRIMARY KEY) PARTITION BY RANGE (k);
		CREATE TABLE early PARTITION OF p FOR VALUES FROM ('-infinity') TO (5);
		CREATE TABLE late PARTITION OF p FOR VALUES FROM (5) TO ('infinity');
		CREATE TABLE rest PARTITION OF p DEFAULT; INSERT INTO p VALUES (1), (5), ('infinity')`, map[string][]string{"p": nil})
	r.start()
	r.agree()
	id := r.id("p")
	for _, sql := range []string{"TRUNCATE rest", "INSERT INTO p VALUES ('infinity')", "DROP TABLE late"} {
		r.exec(sql)
		r.agree()
		require.Equal(t, id, r.id("p"), sql)
	}
}

func TestARepairOutlastsItsSession(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	r := newPartitionRig(t)
	id := r.id("p")
	key := r.mirror("p").table.Identity.Key
	r.halt()
	r.exec("DROP TABLE p1" + recount)
	locker := r.connect()
	r.execOn(locker, "BEGIN; LOCK p")
	r.start()
	r.until("the repair has begun", func() bool { return r.mirror("p").table.Repairs != nil })
	require.NotEqual(t, key, r.mirror("p").table.Identity.Key, "release 0.4.0 would continue without the repair")
	r.halt()
	manifest := r.manifest.ID
	r.start()
	r.until("the repair continues", func() bool { return r.manifest.ID > manifest })
	require.Len(t, r.mirror("p").table.Repairs, 1)
	r.halt()
	r.execOn(locker, "DROP TABLE p2a"+recount+"; COMMIT")
	r.execOn(locker, "BEGIN; LOCK future") // no repair reads it
	r.start()
	r.catchUp()
	r.execOn(locker, "COMMIT")
	r.compare()
	require.Equal(t, id, r.id("p"))
}

// A chunk reads a row of a partition that no look has seen. That row is deleted before the partition's repair begins.
func TestAPartitionComesDuringARead(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	for read, cause := range map[string]string{"repair": "", "copy": "ALTER TABLE p ALTER v TYPE bigint"} {
		t.Run(read, func(t *testing.T) {
			r := newRig(t, `CREATE TABLE p (id int PRIMARY KEY, v int) PARTITION BY LIST (id);
				CREATE TABLE old PARTITION OF p FOR VALUES IN (1)`, map[string][]string{"p": {"v"}})
			r.start()
			r.agree()
			r.halt()
			r.exec("DROP TABLE old;" + cause)
			deleter := r.connect()
			r.options.Names = func(c *capture.Catalog) capture.Names {
				if c.Tables[0].Identity.Leaves() != nil {
					assert.NoError(t, deleter.PgConn().Exec(r.ctx(), "DELETE FROM p").Close())
				}
				return nil
			}
			locker := r.connect()
			r.execOn(locker, "BEGIN; LOCK p")
			r.start()
			r.await("a chunk waits", func() bool { return r.is("EXISTS (SELECT FROM pg_locks WHERE NOT granted)") })
			r.execOn(locker, "CREATE TABLE new PARTITION OF p FOR VALUES IN (1); INSERT INTO p VALUES (1, 1); COMMIT")
			r.agree()
		})
	}
}

func TestAnUpdateOfOtherColumnsIsNotLogged(t *testing.T) {
	t.Parallel()
	r := newRig(t, `CREATE TABLE t (id int PRIMARY KEY, v text, other int); ALTER TABLE t REPLICA IDENTITY FULL;
		INSERT INTO t VALUES (1, NULL), (2, ''), (3, (SELECT string_agg(md5(g::text), '') FROM generate_series(1, 300) g));
		ALTER TABLE t ADD w int DEFAULT 5`, map[string][]string{"t": {"v", "w"}})
	r.start()
	r.agree()
	r.exec("UPDATE t SET w = NULL WHERE id = 3; UPDATE t SET v = CASE id WHEN 1 THEN '' END WHERE id < 3; UPDATE t SET other = 1")
	r.agree()
	require.Equal(t, 3, r.ops[capture.Put])
}

func TestAReplacedKeyCopiesNothing(t *testing.T) {
	t.Parallel()
	r := newRig(t, "CREATE TABLE t (id int PRIMARY KEY, v int); INSERT INTO t VALUES (1, 1), (2, 2)", map[string][]string{"t": {"v"}})
	r.options.Poll = patience
	r.start()
	r.agree()
	id := r.id("t")
	const drop, add = "ALTER TABLE t DROP CONSTRAINT t_pkey;", "ALTER TABLE t ADD PRIMARY KEY (id);"
	for _, sql := range []string{
		drop + add + "UPDATE t SET v = 3",
		"ALTER TABLE t REPLICA IDENTITY FULL; UPDATE t SET v = 4",
		drop + "INSERT INTO t VALUES (1, 5), (2, 6) | DELETE FROM t WHERE v = 5 | UPDATE t SET id = 3 WHERE v = 6 |" + add,
		drop + "ALTER TABLE t ALTER id DROP NOT NULL; INSERT INTO t VALUES (NULL, 7); UPDATE t SET id = 7 WHERE v = 7;" + add,
	} {
		for transaction := range strings.SplitSeq(sql, "|") {
			r.exec(transaction)
		}
		r.agree()
		require.Equal(t, id, r.id("t"), sql)
	}
}

func TestAKeyOfOtherColumns(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	const (
		write = "INSERT INTO t (a, b, v) VALUES (2, 2, 6), (3, 3, 7), (NULL, 3, 8);"
		clean = "DELETE FROM t WHERE v IN (1, 6) OR a IS NULL; UPDATE t SET b = 9 WHERE v = 3;"
		rekey = "ALTER TABLE t DROP id, ADD PRIMARY KEY (b, a); UPDATE t SET a = 4 WHERE v = 7;"
	)
	r := newRig(t, "CREATE TABLE t (a int PRIMARY KEY, b int, v int, s text)", map[string][]string{"t": {"a", "b", "v", "s"}})
	r.start()
	r.agree()
	// Several transactions, which | separates, run while the capturer is stopped.
	for sql, copies := range map[string]bool{
		write + clean + rekey: false,
		write + "|" + clean + "|" + rekey + "| DELETE FROM t WHERE v = 4":                                    false,
		"ALTER TABLE t REPLICA IDENTITY DEFAULT;" + clean + "| ALTER TABLE t REPLICA IDENTITY FULL;" + rekey: true,
		clean + "ALTER TABLE t ALTER v TYPE int USING v + 1;" + rekey:                                        true,
		"ALTER TABLE t DROP id, ADD PRIMARY KEY (v, unused)":                                                 true,
		"INSERT INTO t (a, b, v) SELECT 1, 1, 1 FROM generate_series(1, 1100);" + clean + rekey:              true,
		"ALTER TABLE t DROP id, ADD PRIMARY KEY (v, s)":                                                      true,
	} {
		r.exec(`DROP TABLE t; CREATE TABLE t (id serial PRIMARY KEY, a int, b int, v int, s text DEFAULT '', unused int DEFAULT 0);
			ALTER TABLE t REPLICA IDENTITY FULL; INSERT INTO t (a, b, v) VALUES (1, 1, 1), (1, 1, 2), (1, 1, 3), (2, 2, 4), (NULL, 2, 5)`)
		r.agree()
		r.exec("UPDATE t SET unused = 1") // the stream describes the table before the migration
		r.agree()
		copied := r.ops[capture.Copied]
		transactions := strings.Split(sql, "|")
		if len(transactions) > 1 {
			r.halt()
		}
		for _, transaction := range transactions {
			r.exec(transaction)
		}
		if len(transactions) > 1 {
			r.start()
		}
		r.agree()
		require.Equal(t, copies, r.ops[capture.Copied] > copied, sql)
	}
}

func TestManyTablesShareTheirManifests(t *testing.T) {
	t.Parallel()
	setup := ""
	columns := map[string][]string{}
	for i := range 40 {
		setup += fmt.Sprintf("CREATE TABLE t%d (id int PRIMARY KEY); INSERT INTO t%[1]d VALUES (1);", i)
		columns[fmt.Sprint("t", i)] = nil
	}
	r := newRig(t, setup, columns)
	r.start()
	r.agree()
	manifest := r.faults.All(capture.Partition)[r.manifest.ID]
	require.Less(t, r.capturer.Status().Bytes, int64(4*len(manifest.Data)))
}

func TestNamesThatAreSwappedBackInAPartition(t *testing.T) {
	t.Parallel()
	r := newRig(t, `CREATE TABLE p (id int PRIMARY KEY, v int, w int) PARTITION BY LIST (id);
		CREATE TABLE p1 PARTITION OF p FOR VALUES IN (1); INSERT INTO p VALUES (1, 1, 10)`, map[string][]string{"p": {"v"}})
	r.start()
	const swap = "ALTER TABLE p RENAME v TO x; ALTER TABLE p RENAME w TO v; ALTER TABLE p RENAME x TO w;"
	for _, sql := range []string{"", "CREATE TABLE p2 (w int, v int, id int NOT NULL); ALTER TABLE p ATTACH PARTITION p2 DEFAULT"} {
		r.exec(sql)
		r.agree()
		r.exec(swap + "UPDATE p SET v = v + 1;" + swap)
		r.agree()
	}
}

func TestAKeyWithAnUnvalidatedNotNullIsRefused(t *testing.T) {
	t.Parallel()
	r := newRig(t, "CREATE TABLE t (id int NOT NULL UNIQUE); ALTER TABLE t REPLICA IDENTITY FULL", map[string][]string{"t": nil})
	constraint, validate := "NOT NULL id", "VALIDATE CONSTRAINT c"
	if r.is("current_setting('server_version_num')::int < 180000") {
		constraint, validate = "CHECK (id IS NOT NULL)", "ALTER id SET NOT NULL"
	}
	r.start()
	r.agree()
	r.exec("ALTER TABLE t ALTER id DROP NOT NULL; INSERT INTO t VALUES (NULL); ALTER TABLE t ADD CONSTRAINT c " + constraint + " NOT VALID")
	r.until("the table is refused", func() bool { return r.manifest.Problem != "" })
	r.exec("UPDATE t SET id = 1; ALTER TABLE t " + validate)
	r.until("the table is captured", func() bool { return r.manifest.Problem == "" })
	r.agree()
}
