package capturer_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/internal/capture/capturer"
	"github.com/waltz-log/waltz/internal/lab/torture/tcplink"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/waltz"
)

const oneTable = "CREATE TABLE t (id int PRIMARY KEY, v int, note text); INSERT INTO t VALUES (1, 10);"

// As a synchronous standby, the capturer would wait for a commit that waits for the capturer.
func TestTheCapturerIsNeverASynchronousStandby(t *testing.T) {
	t.Parallel()
	r := newRig(t, oneTable, map[string][]string{"t": {"v"}})
	r.start()
	r.agree()
	standbys := func(value string) {
		r.exec("ALTER SYSTEM SET synchronous_standby_names = " + value)
		r.exec("SELECT pg_reload_conf()")
	}
	t.Cleanup(func() { standbys("DEFAULT") })
	standbys("'*'")
	r.until("the capturer has left", func() bool {
		return strings.Contains(r.capturer.Status().Problem, "synchronous_standby_names") && r.is("NOT EXISTS (SELECT FROM pg_replication_slots WHERE active)")
	})
	standbys("DEFAULT")
	r.exec("UPDATE t SET v = 11")
	r.agree()
}

func TestARowThatTheSourceCantSendCausesANewCopy(t *testing.T) {
	t.Parallel()
	server := servers.BorrowPostgreSQL(t)
	admin := rigAt(t, server.URL("postgres"), "CREATE DATABASE legacy ENCODING 'WIN1252' TEMPLATE template0", nil)
	t.Cleanup(func() { admin.exec("DROP DATABASE legacy WITH (FORCE)") })
	r := rigAt(t, server.URL("legacy"), oneTable, map[string][]string{"t": {"v"}})
	t.Cleanup(r.dropSlot)
	r.start()
	r.agree()
	r.exec(`UPDATE t SET v = 11, note = E'\x81'`) // this byte is no character
	r.agree()
	require.Contains(t, r.mirror("t").table.Copy.Reason, "can't read the replication slot")
}

func TestACopyHoldsNoLockWhileItWaitsForTheLog(t *testing.T) {
	t.Parallel()
	r := newRig(t, oneTable+"INSERT INTO t SELECT g, g, repeat('x', 1000000) FROM generate_series(2, 11) g", map[string][]string{"t": {"v"}})
	r.start()
	r.agree()
	r.halt()
	r.exec("BEGIN; LOCK t")
	r.columns["t"] = []string{"note"}
	r.options.ChunkBytes = 16 << 20
	r.start()
	r.faults.Delay(time.Hour)
	r.exec("COMMIT")
	r.until("the chunk has been read", func() bool {
		return r.is("EXISTS (SELECT FROM pg_stat_activity WHERE state = 'idle' AND query LIKE 'SELECT pg_current_xact_id()%COMMIT')")
	})
	r.exec("BEGIN; LOCK t NOWAIT; COMMIT")
	require.Zero(t, r.parts)
}

func TestAFirstStartThatFailsLeavesNoSlot(t *testing.T) {
	t.Parallel()
	r := newRig(t, oneTable, map[string][]string{"t": {"v"}})
	r.faults.FailNextAppend(waltz.ErrTooLarge)
	require.ErrorIs(t, r.newCapturer().Run(r.ctx()), waltz.ErrTooLarge)
	require.Empty(t, r.query("SELECT slot_name FROM pg_replication_slots UNION SELECT pubname FROM pg_publication"))
}

// Before 15.13, 16.9 and 17.5, such a writer makes the stream omit all later changes of the table.
func TestATableIsPublishedDuringAWrite(t *testing.T) {
	t.Parallel()
	r := newRig(t, oneTable+"CREATE TABLE late (id int PRIMARY KEY)", map[string][]string{"t": {"v"}})
	r.start()
	r.agree()
	r.halt()
	writer := r.connect()
	r.execOn(writer, "BEGIN; INSERT INTO late VALUES (1)")
	r.exec("ALTER PUBLICATION " + slot + " ADD TABLE late")
	r.execOn(writer, "COMMIT")
	r.columns["late"] = nil
	r.start()
	r.agree()
	r.exec("INSERT INTO late VALUES (2)")
	r.agree()
}

// A sender is as silent when it waits for a lock as when it skips a table's rewrite.
func TestABusySenderMayBeSilent(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	r := newRig(t, oneTable, map[string][]string{"t": {"v"}})
	r.start()
	r.agree()
	r.halt()
	r.options.SilenceMax = 500 * time.Millisecond
	r.start() // a new sender has yet to read the publication
	writer := r.connect()
	r.execOn(writer, "BEGIN; UPDATE t SET v = 11")
	r.exec("BEGIN; LOCK pg_publication_namespace")
	r.execOn(writer, "COMMIT")
	waited := func(span string) func() bool {
		const locks = " FROM pg_locks JOIN pg_replication_slots ON pid = active_pid WHERE NOT granted"
		return func() bool { return r.is("clock_timestamp() - waitstart > '" + span + "'" + locks) }
	}
	r.await("the sender waits", waited("0 s"))
	retries := r.capturer.Status().Retries
	r.await("it has waited for long", waited("1.3 s"))
	require.Equal(t, retries, r.capturer.Status().Retries)
	r.exec("COMMIT")
	r.agree()
}

func TestADeadConnectionEnds(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	// deafen starts a capturer. Each call of the result lets its connections die, and returns its problem.
	deafen := func(t *testing.T, silenceMax time.Duration) func() string {
		r := newRig(t, oneTable, map[string][]string{"t": {"v"}})
		r.start() // without the short limits, because a capturer with an empty log may give up
		r.agree()
		r.halt()
		proxy := dbtest.NewProxy(t, r.url)
		r.options.Source = proxy.URL() + "&connect_timeout=1"
		r.options.SilenceMax = silenceMax
		r.options.QueryMax = 3 * time.Second
		r.start()
		r.agree()
		return func() string {
			proxy.Set(tcplink.Trouble{Deaf: true})
			var status capturer.Status
			r.await("the capturer gives up", func() bool {
				status = r.capturer.Status()
				return status.State == capturer.Retrying
			})
			proxy.Accept()
			r.exec("UPDATE t SET v = v + 1")
			r.agree()
			return status.Problem
		}
	}
	t.Run("a query notices", func(t *testing.T) {
		require.NotEmpty(t, deafen(t, time.Hour)())
	})
	t.Run("the stream notices", func(t *testing.T) {
		next := deafen(t, 200*time.Millisecond)
		// If a message waits for a query of the session, only that query can notice.
		for round := 0; !strings.Contains(next(), "receive changes"); round++ {
			require.Less(t, round, 10)
		}
	})
}

func TestTheSlotIsMeasuredWhileTheLogIsDown(t *testing.T) {
	t.Parallel()
	r := newRig(t, oneTable, map[string][]string{"t": {"v"}})
	r.start()
	r.agree()
	r.faults.Delay(time.Hour)
	r.exec("ALTER TABLE t ALTER v TYPE bigint") // the session waits for its manifest
	const written = 1 << 20
	before := r.capturer.Status()
	r.exec(fmt.Sprintf("SELECT pg_logical_emit_message(true, '', repeat('x', %d))", 2*written))
	r.await("the status shows the WAL", func() bool {
		now := r.capturer.Status()
		return now.WALBytes > written && now.LagBytes > before.LagBytes+written
	})
}

func TestACopyThatBeginsBetweenPartsNeedsThem(t *testing.T) {
	t.Parallel()
	r := newRig(t, oneTable+"CREATE TABLE late (id int PRIMARY KEY);"+
		"CREATE TABLE docs (id int PRIMARY KEY, doc text); INSERT INTO docs VALUES (1, "+long+")",
		map[string][]string{"t": {"note"}, "docs": {"doc"}, "late": nil})
	r.start()
	r.agree()
	r.halt()

	// The change of the key makes the capturer read docs. So the lock stops it inside the transaction.
	const insert = "INSERT INTO t SELECT max + g, 0, repeat('x', 1000) FROM generate_series(1, 600) g, (SELECT max(id) FROM t) last;"
	r.exec(insert + "UPDATE docs SET id = 2;" + insert)
	locker := r.connect()
	r.execOn(locker, "BEGIN; LOCK docs")
	r.start()
	r.await("a look at the catalog is due", func() bool {
		return r.is("EXISTS (SELECT FROM pg_locks WHERE relation = 'docs'::regclass AND waitstart < clock_timestamp() - interval '150 ms')")
	})
	r.exec("ALTER TABLE late ALTER id TYPE bigint")
	r.execOn(locker, "COMMIT")
	r.agree()
	records := r.faults.All(capture.Partition)
	next := func(kind capture.Kind) *waltz.Committed {
		records = records[slices.IndexFunc(records, func(c waltz.Committed) bool { return c.Header == name.Header(kind) }):]
		return &records[0]
	}
	first := next(capture.KindPart).ID
	require.Less(t, r.mirror("late").table.Copy.After, first)
	between, err := capture.ParseManifest(next(capture.KindManifest))
	require.NoError(t, err)
	require.Equal(t, first, between.FirstPart)
	require.Zero(t, r.manifest.FirstPart)
}
