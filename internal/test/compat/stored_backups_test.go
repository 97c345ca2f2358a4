package compat

import (
	"context"
	"errors"
	"net/http"
	"path/filepath"

	"github.com/stretchr/testify/require"
)

// backupReport has fields of the results of backup run, verify and prune.
type backupReport struct {
	ClusterKey     string `json:"cluster_key"`
	Transactions   int
	Added          int    `json:"added_transactions"`
	HighWaterMarks []int  `json:"high_water_marks"`
	CompleteUntil  string `json:"complete_until"`
	Deleted        int    `json:"deleted_objects"`
}

func (f *fixture) report(args ...string) backupReport {
	f.t.Helper()
	return decode[backupReport](f.t, f.waltz(append(args, "-o", "json")...))
}

// restore restores a backup into a new folder, and returns the log's address.
func (f *fixture) restore(backup string, flags ...string) string {
	f.t.Helper()
	dir := filepath.Join(f.t.TempDir(), "log")
	f.waltz(append([]string{"restore", "--from", backup, "--dir", dir}, flags...)...)
	return "file://" + dir
}

const countingSink = `sink: payments
source: { log: %q, record: { n: int64 } }
target: %q
views: [{ table: paid, key: { n: d.n }, count: times }]
`

// A log has a backup, a sink, and a restored copy. If its release has packs, the backup consists only of those.
func writeBackup(f *fixture) {
	f.serveLog()
	backup := f.path("backup")
	for n := range 4 {
		f.pay(n)
		f.waltz("backup", "run", "--log", f.log, "--to", backup)
	}

	await(f.t, func(context.Context) error {
		f.waltz("backup", "run", "--log", f.log, "--to", backup, "--packs", "--pack-age", "1s")
		if f.report("backup", "prune", "--from", backup, "--keep", "0").Deleted == 0 {
			return errors.New("nothing is packed yet")
		}
		return nil
	})

	f.note("records", f.records(f.log))
	f.note("backup", f.report("backup", "verify", "--from", backup))
	f.waltz("sink", "rebuild", f.sinkFile(countingSink, f.database("tables")))
	f.waltz("restore", "--from", backup, "--dir", f.path("restored"))
}

func openBackup(f *fixture) {
	backup := f.path("backup")
	requireNoted(f, "backup", f.report("backup", "verify", "--from", backup))
	restored := f.restore(backup)
	requireNoted(f, "records", f.records(restored))
	require.Regexp(f.t, `0 +paid `, f.waltz("log", "read", "--log", restored, "--partition", "0"))
	f.refuses("lock conflict", "log", "append", "--log", restored, "--partition", "0", "--write", "account:2", "--hwm", "0", "late")

	f.serveLog()
	f.pay(4)
	require.Equal(f.t, 1, f.report("backup", "run", "--log", f.log, "--to", backup).Added)
	require.Equal(f.t, []int{2, 1}, f.report("backup", "verify", "--from", backup).HighWaterMarks)
	require.Equal(f.t, f.records(f.log), f.records(f.restore(backup, "--until", "complete")))

	// The log that the writer has restored knows its origin, so the sink of the original continues in it.
	f.serveFolder(f.path("restored"))
	f.pay(5)
	db := f.database("tables")
	f.waltz("sink", "rebuild", f.sinkFile(countingSink, db))
	requireRows(f.t, db, "SELECT n, times FROM paid", "0|1", "1|1", "2|1", "3|1", "5|1")
}

// A log is sealed and backed up for a move. If its release publishes declarations, the backup has some.
func writeMove(f *fixture) {
	f.serveLog()
	wallet := newWallet(f, "wallet", newDatabase(f.t, "sqlite")).serve(f.runs)
	wallet.post(http.StatusOK, "/deposits", "", oneCent)
	wallet.stop(f.t)
	f.note("services", f.listServices(f.log))
	f.append("paid", "first")
	f.append("paid", "second", "--partition", "1")

	f.note("records", f.records(f.log))
	f.waltz("log", "seal", "--log", f.log)
	f.waltz("backup", "run", "--log", f.log, "--to", f.path("backup"))
}

func openMove(f *fixture) {
	f.serveLog()
	f.refuses("sealed", "log", "append", "--log", f.log, "--partition", "0", "late")

	moved := newDatabase(f.t, "postgresql")
	f.waltz("restore", "--from", f.path("backup"), "--move-from", f.log, "--into", moved)
	requireNoted(f, "records", f.records(moved))
	if f.writer.since("0.6.0") {
		requireNoted(f, "services", f.listServices(moved))
	}

	f.waltz("log", "unseal", "--log", f.log)
	f.append("paid", "third")
}
