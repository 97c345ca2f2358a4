package capturer_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

// restorable is a source whose files can be copied. Such a backup has the same system, timeline and slot.
type restorable struct {
	*rig
	server *dbtest.Server
}

// restart ends the server, changes its files, and starts it again.
func (r restorable) restart(end func() error, meanwhile func(data string) error) {
	r.Helper()
	require.NoError(r, end())
	require.NoError(r, meanwhile(filepath.Join(r.server.Folder(), "data")))
	require.NoError(r, r.server.Start())
	r.conn = r.connect()
}

func unchanged(string) error { return nil }

func (r restorable) backUp(end func() error, name string) {
	r.Helper()
	r.restart(end, func(data string) error { return exec.Command("cp", "-a", data, data+name).Run() })
}

func (r restorable) restore(name string) {
	r.Helper()
	r.restart(r.server.Kill, func(data string) error {
		require.NoError(r, os.RemoveAll(data))
		return os.Rename(data+name, data)
	})
}

// pass writes to an unpublished table until the WAL is beyond the log's position.
func (r restorable) pass() {
	r.Helper()
	for r.flushed() <= r.position {
		r.exec("INSERT INTO other SELECT generate_series(1, 2000)")
	}
}

// loseATransaction restores a backup that lacks the last transaction. The log's position is far beyond that.
func (r restorable) loseATransaction() {
	r.Helper()
	r.backUp(r.server.Stop, "1")
	r.capture("UPDATE t SET v = 11; COMMIT; INSERT INTO other SELECT generate_series(1, 10000)")
	r.restore("1")
}

func TestASourceThatWasRestoredFromItsFiles(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	server := dbtest.PostgreSQL(t)
	for _, c := range []struct {
		name string
		// story begins with a capturer that has stopped. The next one must come to agree with the source.
		story func(r restorable)
	}{
		{"a crash loses nothing", func(r restorable) {
			before := r.id("t")
			for _, end := range []func() error{server.Kill, server.Stop} {
				r.exec("UPDATE t SET v = v + 1")
				r.start()
				r.agree()
				r.halt()
				r.restart(end, unchanged)
				r.exec("UPDATE t SET v = v + 1") // the source does not describe the table again
			}
			r.start()
			r.agree()
			r.halt()
			require.Equal(r, before, r.id("t"))
		}},
		{"a restart with a slot between two heartbeats loses nothing", func(r restorable) {
			before := r.id("t")
			r.capture("UPDATE t SET v = 11; COMMIT; INSERT INTO other VALUES (1)")
			r.exec(fmt.Sprintf("SELECT pg_replication_slot_advance('%s', '%s')", slot, r.position)) // this saves it
			r.capture("INSERT INTO other VALUES (2)")
			r.restart(server.Stop, unchanged)
			r.capture("SELECT")
			require.Equal(r, before, r.id("t"))
		}},
		{"a snapshot of the disk", func(r restorable) {
			r.backUp(server.Kill, "1")
			r.capture("UPDATE t SET v = 11")
			r.restore("1")
		}},
		{"a snapshot, and a restart", func(r restorable) {
			r.backUp(server.Kill, "1")
			r.capture("UPDATE t SET v = 11")
			r.restore("1")
			r.pass()
			r.restart(server.Kill, unchanged)
		}},
		{"the source has lost a transaction", func(r restorable) {
			r.backUp(server.Stop, "1")
			r.capture("UPDATE t SET v = 11")
			r.restore("1")
		}},
		{"the source has another transaction in its place", func(r restorable) {
			r.backUp(server.Stop, "1")
			r.capture("UPDATE t SET v = 11")
			r.restore("1")
			r.exec("UPDATE t SET v = 12")
		}},
		{"the source has a further transaction", func(r restorable) {
			r.backUp(server.Stop, "1")
			r.capture("INSERT INTO other SELECT generate_series(1, 2000)")
			r.restore("1")
			r.exec("UPDATE t SET v = 12")
		}},
		{"the source has lost rows that only a copy saw", func(r restorable) {
			r.backUp(server.Stop, "1")
			const publish = "ALTER PUBLICATION " + slot + " ADD TABLE late"
			r.columns["late"] = nil
			r.capture("INSERT INTO late VALUES (1); COMMIT; " + publish)
			r.restore("1")
			r.exec("INSERT INTO late VALUES (2); COMMIT; " + publish)
		}},
		{"the slot was advanced beyond the lost transaction", func(r restorable) {
			r.loseATransaction()
			r.pass()
			r.exec(fmt.Sprintf("SELECT pg_replication_slot_advance('%s', '%s')", slot, r.position-1))
		}},
		{"the slot was created again beyond the lost transaction", func(r restorable) {
			r.loseATransaction()
			r.exec("INSERT INTO other SELECT generate_series(1, 2000)")
			r.dropSlot()
			r.exec("SELECT pg_create_logical_replication_slot('" + slot + "', 'pgoutput')")
		}},
		{"a later backup follows an earlier one", func(r restorable) {
			r.backUp(server.Stop, "1")
			r.capture("UPDATE t SET v = 11")
			r.exec("SELECT pg_replication_slot_advance('" + slot + "', '" + r.position.String() + "')") // this saves it
			r.backUp(server.Stop, "2")
			r.restore("1")
			r.capture("SELECT")
			r.capture("INSERT INTO other SELECT generate_series(1, 10000)")
			r.restore("2")
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			const tables = oneTable + "CREATE TABLE late (id int PRIMARY KEY); CREATE TABLE other (id int)"
			r := restorable{rigAt(t, server.NewDatabase(t), tables, map[string][]string{"t": {"v"}}), server}
			r.capture("SELECT")
			c.story(r)
			r.pass()
			r.capture("SELECT")
			r.dropSlot()
		})
	}
}

// capture runs SQL, and then a capturer until the log agrees with the source.
func (r restorable) capture(sql string) {
	r.Helper()
	r.exec(sql)
	r.start()
	r.agree()
	r.halt()
	require.NoError(r, r.read(r.ctx())) // the position may have moved
}

// A chunk may have rows from beyond the log's position, for which the stream is no evidence.
func TestACopyBeginsAgainAfterARestartOfTheSource(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	server := dbtest.PostgreSQL(t)
	r := restorable{rigAt(t, server.URL("postgres"), oneTable, map[string][]string{"t": {"v"}}), server}
	r.start()
	r.agree()
	before := r.mirror("t").table
	r.execOn(r.connect(), "BEGIN; LOCK t")
	r.ask(capture.Request{Tables: []capture.TableName{before.TableName}})
	r.until("the copy has begun", func() bool { return !r.exact() })
	r.halt()
	r.restart(server.Stop, unchanged)
	r.capture("SELECT")
	require.Greater(t, r.id("t"), before.ID)
}
