package capturer_test

import (
	"context"
	"fmt"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/internal/capture/capturer"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/waltz"
)

// long is a value that PostgreSQL stores out of line.
const long = "(SELECT string_agg(md5(g::text), '') FROM generate_series(1, 300) g)"

func TestChanges(t *testing.T) {
	t.Parallel()
	r := newRig(t, `
		CREATE TABLE docs (secret text DEFAULT 'hidden', v int, id int PRIMARY KEY, doc text);
		INSERT INTO docs (id, v, doc) VALUES (1, 1, `+long+`), (2, NULL, ''), (3, 3, E'a\tb\\N\n\\'), (4, 4, '\N');
		CREATE TABLE whole (id int PRIMARY KEY, v int, doc text);
		ALTER TABLE whole REPLICA IDENTITY FULL;
		INSERT INTO whole VALUES (1, 1, `+long+`);
		CREATE TABLE "odd ""name" (a text, "B" int, PRIMARY KEY ("B", a));
		INSERT INTO "odd ""name" SELECT E'\'\\' || g % 7, g / 7 FROM generate_series(1, 200) g;
		CREATE TABLE parts (id int PRIMARY KEY, v text) PARTITION BY RANGE (id);
		CREATE TABLE low PARTITION OF parts FOR VALUES FROM (0) TO (10);
		CREATE TABLE high (v text, id int NOT NULL);
		ALTER TABLE parts ATTACH PARTITION high FOR VALUES FROM (10) TO (20);
		INSERT INTO parts VALUES (1, 2), (11, 12)`,
		map[string][]string{"docs": {"v", "doc"}, "whole": {"v", "doc"}, `odd "name`: nil, "parts": {"v"}})
	r.options.ChunkBytes = 300
	r.start()
	r.agree()
	require.Equal(t, []int{2, 3, 4}, r.mirror("docs").columns)

	for _, sql := range []string{
		"UPDATE docs SET id = 7 WHERE id = 3; DELETE FROM docs WHERE id = 2; SAVEPOINT a; INSERT INTO docs (id) VALUES (9); ROLLBACK TO a",
		"UPDATE docs SET v = 5 WHERE id = 1",
		"UPDATE docs SET id = 8 WHERE id = 1",
		"UPDATE whole SET id = 2, v = 2",
		"UPDATE docs SET doc = repeat(doc, 135) WHERE id = 8",
		`UPDATE "odd ""name" SET a = a || 'x' WHERE "B" < 3`,
		"UPDATE parts SET id = 15 WHERE id = 1",
		"CREATE TABLE third PARTITION OF parts DEFAULT; INSERT INTO parts VALUES (30, 31)",
		"TRUNCATE parts, whole; INSERT INTO parts VALUES (3, 4)",
		"ALTER TABLE docs ADD w int DEFAULT 5, DROP secret; UPDATE docs SET v = 0",
	} {
		r.exec("BEGIN; " + sql + "; COMMIT")
		r.agree()
	}
	status := r.capturer.Status()
	require.EqualValues(t, 4, status.CopiesStarted)
	require.EqualValues(t, 9, status.Transactions)
	require.Zero(t, status.Retries)
	require.Equal(t, 1, r.merged, "only for the new partition")
	require.Equal(t, 2, r.ops[capture.Patch])
	require.GreaterOrEqual(t, r.parts, 4, "a row of 1.3 MB")
}

const two = "CREATE TABLE t (id int PRIMARY KEY, v int, w int); INSERT INTO t VALUES (1, 10, 5), (2, 20, 6);" +
	"CREATE TABLE other (id int PRIMARY KEY); INSERT INTO other VALUES (1);"

func TestLateKeyChangesWithLongValuesAreMerged(t *testing.T) {
	t.Parallel()
	r := newRig(t, "CREATE TABLE t (id int PRIMARY KEY, v text, doc text); INSERT INTO t VALUES (1, 'a', 'a' || "+long+")",
		map[string][]string{"t": {"v", "doc"}})
	r.check = func() error {
		for key, row := range r.mirror("t").rows {
			if !strings.HasPrefix(row[3], row[2]) {
				return fmt.Errorf("row %s has v = %s and doc = %.10s", key, row[2], row[3])
			}
		}
		return nil
	}
	r.start()
	r.agree()
	r.halt()
	r.exec("UPDATE t SET id = 2")
	r.exec("UPDATE t SET id = 3")
	r.exec("UPDATE t SET v = 'b', doc = 'b' || doc")
	r.start()
	r.agree()
	require.Equal(t, 1, r.merged)
	require.Zero(t, r.capturer.Status().CopiesStarted)
}

func TestAMergeThatDoesNotEndIsAProblem(t *testing.T) {
	t.Parallel()
	var setup string
	columns := map[string][]string{}
	for _, table := range []string{"first", "hot", "last"} {
		setup += fmt.Sprintf("CREATE TABLE %s (id int PRIMARY KEY, doc text); INSERT INTO %[1]s VALUES (1, %s);", table, long)
		columns[table] = []string{"doc"}
	}
	r := newRig(t, setup, columns)
	// A row that a subtransaction has written is not known to be that of its transaction.
	move := func(table string) { r.exec("BEGIN; SAVEPOINT s; UPDATE " + table + " SET id = id + 1; COMMIT") }
	// A lock stops the capturer at its read of the row.
	lock := func(table string) (unlock func()) {
		conn := r.connect()
		r.execOn(conn, "BEGIN; LOCK "+table)
		return func() { r.execOn(conn, "COMMIT") }
	}
	awaitRead := func(table string) {
		r.await("the capturer reads "+table, func() bool {
			return r.is("EXISTS (SELECT FROM pg_locks WHERE NOT granted AND relation = '" + table + "'::regclass)")
		})
	}
	r.start()
	r.agree()
	r.halt()
	move("first")
	unlockFirst := lock("first")
	r.start()
	awaitRead("first")
	began, limit := time.Now(), 5*r.options.Poll
	r.await("the merge is old", func() bool { return time.Since(began) > limit })
	move("hot")
	move("last")
	unlockLast := lock("last")
	unlockFirst()
	awaitRead("last")
	status := r.capturer.Status()
	unlockLast()
	assert.Regexp(t, `"public.hot".* REPLICA IDENTITY FULL`, status.Problem)
	assert.Greater(t, status.Lag, limit)

	r.agree()
	require.Empty(t, r.capturer.Status().Problem)
}

func TestSchemaChangesGiveNewIDs(t *testing.T) {
	t.Parallel()
	r := newRig(t, two+`
		CREATE TABLE p (id int PRIMARY KEY, v text) PARTITION BY RANGE (id);
		CREATE TABLE p1 PARTITION OF p FOR VALUES FROM (0) TO (10);
		CREATE TABLE p2 PARTITION OF p FOR VALUES FROM (10) TO (20);
		CREATE TABLE h (id int PRIMARY KEY) PARTITION BY HASH (id);
		CREATE TABLE h1 PARTITION OF h FOR VALUES WITH (MODULUS 1, REMAINDER 0);
		INSERT INTO h VALUES (1);
		INSERT INTO p VALUES (1, 'a'), (11, 'b')`,
		map[string][]string{"t": {"v"}, "p": {"v"}, "h": nil, "other": nil})
	r.check = func() error {
		m := r.mirror("t")
		if v := m.table.Column("v"); v.Type.Name == "int4" {
			for _, row := range m.rows {
				if _, err := strconv.Atoi(row[v.Number]); err != nil {
					return err
				}
			}
		}
		return nil
	}
	r.start()
	r.agree()
	other := r.id("other")
	const swapNames = "ALTER TABLE t RENAME v TO x; ALTER TABLE t RENAME w TO v; ALTER TABLE t RENAME x TO w;"
	for _, c := range []struct {
		table, sql string
		stopped    bool
	}{
		{"t", "ALTER TABLE t ALTER v TYPE int USING v * 100; UPDATE t SET v = 1 WHERE id = 1", false},
		{"t", "ALTER TABLE t ALTER v TYPE text; UPDATE t SET v = 'text'; ALTER TABLE t ALTER v TYPE int USING length(v)", true},
		{"t", "ALTER TABLE t RENAME v TO x; UPDATE t SET x = 3; ALTER TABLE t RENAME x TO v", false},
		{"t", swapNames + "UPDATE t SET v = 4, w = 5;" + swapNames, true},
		{"t", "ALTER TABLE t RENAME v TO x; ALTER TABLE t ADD v int; UPDATE t SET x = 6; ALTER TABLE t DROP v; ALTER TABLE t RENAME x TO v", false},
		{"t", "CREATE TABLE u (LIKE t INCLUDING ALL); INSERT INTO u VALUES (7, 7); DROP TABLE t; ALTER TABLE u RENAME TO t", false},
		{"t", "ALTER PUBLICATION waltz_shop DROP TABLE t; UPDATE t SET v = 8", true},
		{"p", "CREATE TABLE p3 PARTITION OF p DEFAULT; INSERT INTO p VALUES (30, 'c'); DROP TABLE p3", false},
		{"h", "DROP TABLE h1", true},
	} {
		before := r.id(c.table)
		if c.stopped {
			r.halt()
		}
		r.exec(c.sql)
		if c.stopped {
			r.start()
		}
		r.agree()
		require.Greater(t, r.id(c.table), before, c.sql)
	}
	require.Equal(t, other, r.id("other"))
}

func TestAPassingNameOfAnUnusedColumnNeedsNoCopy(t *testing.T) {
	t.Parallel()
	r := newRig(t, two, map[string][]string{"t": {"w"}})
	r.start()
	r.agree()
	before := r.id("t")
	r.exec("ALTER TABLE t RENAME v TO old; ALTER TABLE t ADD v text; UPDATE t SET v = old, w = 7; ALTER TABLE t DROP old")
	r.agree()
	require.Equal(t, before, r.id("t"))
}

// Without its slot, the source may be a restored one in which the numbers happen to match.
func TestNamesComeFromElsewhereWithoutTheirNumbers(t *testing.T) {
	t.Parallel()
	r := newRig(t, two, map[string][]string{"t": nil})
	r.options.FirstNames = func(context.Context) capture.Names { return capture.Names{"view": {{At: 7, OID: 1}}} }
	r.start()
	r.agree()
	require.Equal(t, capture.Names{"view": {{At: 7}}}, r.manifest.Names)
}

func TestANeedThatCantBeMetStopsNothingElse(t *testing.T) {
	t.Parallel()
	r := newRig(t, two, map[string][]string{"t": {"v", "w"}, "other": nil})
	r.start()
	r.agree()
	r.exec("ALTER TABLE t DROP w; UPDATE t SET v = 0; INSERT INTO other VALUES (2)")
	r.catchUp()
	r.compare()
	require.Contains(t, r.manifest.Problem, "the view over t does not fit")
	require.Equal(t, r.manifest.Problem, r.capturer.Status().Problem)

	r.exec("ALTER TABLE t ADD w int DEFAULT 9")
	r.agree()
	require.Equal(t, []string{"1|0|9", "2|0|9"}, r.mirror("t").lines())
	require.Empty(t, r.capturer.Status().Problem)
}

func TestABadSetUpChangesNothing(t *testing.T) {
	t.Parallel()
	r := newRig(t, two+"CREATE TABLE keyless (v int)", nil)
	for table, want := range map[string]string{"keyless": "key", "absent": "does not fit"} {
		r.columns = map[string][]string{"t": {"v"}, table: {"v"}}
		require.ErrorContains(t, r.newCapturer().Run(t.Context()), want)
	}
	require.True(t, r.is("NOT EXISTS (TABLE pg_publication) AND NOT EXISTS (TABLE pg_replication_slots)"))
	require.Empty(t, r.faults.All(capture.Partition))

	r.options.Source = "postgres://waltz:secret@" + dbtest.FreeAddress(t) + "/shop"
	err := r.newCapturer().Run(t.Context())
	require.ErrorContains(t, err, "connect to the source")
	require.NotContains(t, err.Error(), "secret")
}

func TestIdleTablesHoldNoWAL(t *testing.T) {
	t.Parallel()
	r := newRig(t, two, map[string][]string{"t": {"v"}})
	r.options.Heartbeat = 10 * time.Millisecond
	r.start()
	r.agree()
	r.exec("INSERT INTO other SELECT generate_series(2, 1000)")
	confirmed := fmt.Sprintf("confirmed_flush_lsn >= '%s' FROM pg_replication_slots", r.flushed())
	r.until("the slot has moved", func() bool { return r.is(confirmed) })
	r.until("there is no lag", func() bool { return r.capturer.Status().Lag == 0 })
	require.Equal(t, r.manifest.ID, r.capturer.Needed())
	require.Zero(t, r.capturer.Status().Transactions)
}

func TestALogInTheSourceIsNotCapturedAndCausesNoHeartbeats(t *testing.T) {
	t.Parallel()
	r := newRig(t, two+"; CREATE SCHEMA log; CREATE TABLE log.waltz_log_version (id int PRIMARY KEY)", map[string][]string{"t": {"v"}})
	r.options.Heartbeat = time.Millisecond
	tables := r.columns
	r.columns = map[string][]string{"waltz_log_version": {"id"}}
	r.options.Source = r.url + "&search_path=log"
	require.ErrorContains(t, r.newCapturer().Run(t.Context()), "a part of a log")

	r.columns = tables
	r.options.Source = r.url
	r.start()
	r.until("the copy has ended", func() bool { return r.exact() && r.capturer.Status().State == capturer.Streaming })
	before := r.position
	r.exec("INSERT INTO log.waltz_log_version VALUES (0)")
	written := r.flushed()
	r.until("the stream has passed the row", func() bool { return r.capturer.Reached() >= written })
	if moved := int(r.capturer.Status().Position) - int(before); moved > 0 { // other databases write WAL, too
		require.GreaterOrEqual(t, moved, 1<<20)
	}

	r.exec("INSERT INTO log.waltz_log_version SELECT generate_series(1, 10000)")
	r.until("the slot has moved", func() bool {
		return r.is(fmt.Sprintf("confirmed_flush_lsn >= '%s' FROM pg_replication_slots", written))
	})
}

// This test runs alone, because it measures the memory of all capturers in the process.
func TestALargeTransactionNeedsLittleMemory(t *testing.T) {
	testrun.Long(t)
	rows := testrun.Size(50_000, 50_000, 1_000_000)
	r := newRig(t, fmt.Sprintf("CREATE TABLE t (id int PRIMARY KEY, v text); INSERT INTO t SELECT g, repeat('x', 1000) FROM generate_series(1, %d) g", rows),
		map[string][]string{"t": {"v"}})
	node, err := embedded.Open(t.Context(), embedded.Options{Dir: t.TempDir(), Listen: "127.0.0.1:0"})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, node.Close(r.ctx())) })
	onDisk, err := waltz.Dial(t.Context(), "waltz://"+node.Addr().String(), waltz.Options{})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, onDisk.Close()) })

	// The log's own caches are in this process, too, so only what the capturer's calls have allocated counts.
	var peak, measuredAt int64
	until := func(what string, done func(capturer.Status) bool) {
		r.await(what, func() bool {
			status := r.capturer.Status()
			if status.Bytes > measuredAt+8<<20 { // a measurement is expensive
				measuredAt = status.Bytes
				peak = max(peak, heldByCapturer())
			}
			return done(status)
		})
	}
	r.log = onDisk
	r.start()
	until("the copy is ready", func(s capturer.Status) bool { return s.State == capturer.Streaming })
	r.exec("UPDATE t SET v = repeat('y', 1000)")
	until("the log has the update", func(s capturer.Status) bool { return s.Transactions == 1 && s.Bytes > int64(rows)*2*1000 })
	status := r.capturer.Status()
	require.EqualValues(t, rows, status.CopiedRows)
	require.EqualValues(t, rows, status.Changes)
	require.Positive(t, peak)
	require.Less(t, peak, int64(32<<20))
}

// heldByCapturer estimates the live bytes that were allocated below a function of the capture's packages.
func heldByCapturer() (bytes int64) {
	runtime.GC()
	n, _ := runtime.MemProfile(nil, false)
	records := make([]runtime.MemProfileRecord, n+100)
	n, _ = runtime.MemProfile(records, false)
	for _, record := range records[:min(n, len(records))] {
		own := func(pc uintptr) bool {
			name := runtime.FuncForPC(pc).Name()
			return strings.Contains(name, "/internal/capture") && !strings.Contains(name, "_test.")
		}
		if slices.ContainsFunc(record.Stack(), own) {
			bytes += max(record.InUseBytes(), record.InUseObjects()*int64(runtime.MemProfileRate)) // small objects are sampled
		}
	}
	return bytes
}
