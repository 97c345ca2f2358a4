package capturer_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/internal/capture/capturer"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/waltz"
)

func TestARestartInsideALargeTransaction(t *testing.T) {
	t.Parallel()
	r := newRig(t, "CREATE TABLE journal (id int PRIMARY KEY, v text);"+
		"CREATE TABLE docs (id int PRIMARY KEY, doc text); INSERT INTO docs VALUES (1, "+long+")",
		map[string][]string{journal: {"v"}, "docs": {"doc"}})
	const rows = 3000
	r.check = func() error {
		if n := len(r.mirror(journal).rows); n != 0 && n != rows {
			return fmt.Errorf("the reader has %d rows of the transaction", n)
		}
		return nil
	}
	r.start()
	r.agree()
	r.halt()

	// The change of the key makes the capturer read docs. So the lock stops it inside the transaction.
	insert := fmt.Sprintf("INSERT INTO journal SELECT g, repeat('x', 400) FROM generate_series(1, %d) g", rows)
	r.exec(insert + "; UPDATE docs SET id = 2")
	locker := r.connect()
	r.execOn(locker, "BEGIN; LOCK docs")
	r.start()
	r.until("the log has parts", func() bool { return r.parts >= 4 })
	r.halt()
	require.Empty(t, r.mirror(journal).rows)

	r.execOn(locker, "COMMIT")
	r.start()
	r.agree()
	require.Len(t, r.mirror(journal).rows, rows)
	require.GreaterOrEqual(t, r.parts, 8, "the whole transaction was sent again")
	require.Zero(t, r.capturer.Status().CopiesStarted)
}

func TestGapsCauseNewCopies(t *testing.T) {
	t.Parallel()
	r := newRig(t, two, map[string][]string{"t": {"v"}})
	r.options.Heartbeat = 10 * time.Millisecond
	r.start()
	r.agree()
	restore := func(records []waltz.Committed) {
		r.useNewLog()
		for _, record := range records {
			r.faults.Append(capture.Partition, waltz.Transaction{Header: record.Header, Data: record.Data})
		}
	}
	backup := r.faults.All(capture.Partition)
	for _, c := range []struct {
		reason string
		cause  func()
	}{
		{"slot is gone", r.dropSlot},
		{"ahead of the log", func() { r.exec("SELECT pg_replication_slot_advance('" + slot + "', pg_current_wal_flush_lsn())") }},
		{"publication was dropped", func() { r.exec("DROP PUBLICATION " + slot + "; UPDATE t SET v = v + 1") }},
		{"first copy", func() { restore(make([]waltz.Committed, 3)) }},
		{"ahead of the log", func() { restore(backup) }},
	} {
		r.halt()
		r.exec("UPDATE t SET v = v + 1")
		c.cause()
		require.NoError(t, r.read(r.ctx()))
		var counter int64
		if r.manifest != nil {
			counter = r.manifest.Counter
		}
		r.start()
		r.agree()
		require.Contains(t, r.mirror("t").table.Copy.Reason, c.reason)
		require.Greater(t, r.id("t"), max(counter, 1))
	}

	before := r.id("t")
	r.exec("DROP PUBLICATION " + slot + "; UPDATE t SET v = v + 1")
	r.agree()
	require.Greater(t, r.id("t"), before)
}

func TestASecondCapturerStandsBy(t *testing.T) {
	t.Parallel()
	r := newRig(t, two, map[string][]string{"t": {"v"}})
	first := r.start()
	r.agree()
	r.start()
	require.Equal(t, capturer.Standby, r.capturer.Status().State)
	require.NoError(t, first.stop())
	r.exec("UPDATE t SET v = 0")
	r.agree()
	require.Zero(t, r.capturer.Status().CopiesStarted)
}

func TestACapturerOfAnotherLogIsAProblem(t *testing.T) {
	t.Parallel()
	r := newRig(t, two, map[string][]string{"t": {"v"}})
	first := r.start()
	r.agree()
	firstLog := r.reader
	r.useNewLog()
	require.ErrorContains(t, r.newCapturer().Run(r.Context()), "writes to another log")

	require.NoError(t, first.stop())
	r.untilSlotIsFree()
	r.start()
	r.agree()
	r.reader = firstLog
	r.start()
	r.await("it says so", func() bool { return strings.Contains(r.capturer.Status().Problem, "writes to another log") })
}

func TestTheLogFencesACapturer(t *testing.T) {
	t.Parallel()
	r := newRig(t, two+"CREATE TABLE journal (id int PRIMARY KEY)", map[string][]string{journal: nil})
	r.start()
	r.agree()
	// Another capturer begins with a manifest.
	records := r.faults.All(capture.Partition)
	r.faults.Append(capture.Partition, waltz.Transaction{
		Header: name.Header(capture.KindManifest), Data: records[r.manifest.ID].Data, Unseen: waltz.ID(len(records)),
		Locks: []waltz.Lock{waltz.LockName("waltz.capture").Text(string(name)).Append()},
	})
	r.exec("INSERT INTO journal VALUES (1)")
	r.agree()
	require.EqualValues(t, 1, r.capturer.Status().Retries)
}

func TestTheSourceGivesUpTheSlot(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	r := rigAt(t, dbtest.PostgreSQL(t).URL("postgres"), two, map[string][]string{"t": {"v"}})
	r.exec("ALTER SYSTEM SET max_slot_wal_keep_size = 0")
	r.start()
	r.agree()
	r.halt()
	r.exec("SELECT pg_reload_conf()")
	r.until("the slot is lost", func() bool {
		r.exec("UPDATE t SET v = v + 1; SELECT pg_switch_wal()")
		r.exec("CHECKPOINT")
		return r.is("wal_status = 'lost' FROM pg_replication_slots")
	})
	r.start()
	r.agree()
	require.Contains(t, r.mirror("t").table.Copy.Reason, "given up")
}

// The stream has a transaction as soon as it is flushed. Its DDL is visible only when a standby has it, too.
func TestACommitWaitsUntilItIsVisible(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	r := rigAt(t, dbtest.PostgreSQL(t).URL("postgres"), two, map[string][]string{"t": {"v"}})
	r.start()
	r.agree()
	before := r.id("t")
	r.check = func() error {
		if r.id("t") == before && r.mirror("t").rows["1"][2] != "10" {
			return fmt.Errorf("the reader sees %v", r.mirror("t").lines())
		}
		return nil
	}
	standbys := func(names string) {
		r.exec("ALTER SYSTEM SET synchronous_standby_names = '" + names + "'")
		r.exec("SELECT pg_reload_conf()")
	}
	standbys("absent")
	writer := r.connect() // the server passes the reload on before it takes a connection
	r.exec("CHECKPOINT")  // the checkpointer puts the setting into effect
	committed := make(chan error, 1)
	go func() {
		committed <- writer.PgConn().Exec(r.ctx(), "UPDATE t SET v = 1 WHERE id = 1; ALTER TABLE t ALTER v TYPE int USING v + 1").Close()
	}()
	r.until("the commit waits", func() bool { return r.is("EXISTS (SELECT FROM pg_stat_activity WHERE wait_event = 'SyncRep')") })
	r.until("it has waited", func() bool { return r.capturer.Status().Lag > time.Second })
	standbys("")
	require.NoError(t, <-committed)
	r.agree()
}
