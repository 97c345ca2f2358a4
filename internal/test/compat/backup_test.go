//go:build compat

package compat

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/dbtest"
)

// backupReport has fields of the results of backup run, verify and prune, and of restore.
type backupReport struct {
	ClusterKey     string `json:"cluster_key"`
	RestoredFrom   string `json:"restored_from"`
	Transactions   int
	Added          int    `json:"added_transactions"`
	HighWaterMarks []int  `json:"high_water_marks"`
	CompleteUntil  string `json:"complete_until"`
	Deleted        int    `json:"deleted_objects"`
	Cuts           []int
}

func report(t *testing.T, r *release, args ...string) backupReport {
	t.Helper()
	return decode[backupReport](t, run(t, r.waltz(t), append(args, "-o", "json")...))
}

// pay appends the nth payment, with a kind, a key and a lock. Payments alternate between partitions.
func pay(t *testing.T, r *release, log string, n int) {
	t.Helper()
	run(t, r.waltz(t), "log", "append", "--log", log, "--partition", fmt.Sprint(n%partitions), "--header", "paid",
		"--key", fmt.Sprint("payment-", n), "--write", fmt.Sprint("account:", n), "--hwm", fmt.Sprint(n/partitions-1),
		fmt.Sprintf(`{"n":%d}`, n))
}

// The checkout verifies, continues and restores the backup of a release.
func TestBackup(t *testing.T) {
	eachBaseline(t, checkBackup, func(t *testing.T, old, now *release) {
		dir, backup := t.TempDir(), filepath.Join(t.TempDir(), "backup")
		restore := func(more ...string) (backupReport, string) {
			to := filepath.Join(t.TempDir(), "log")
			args := append([]string{"restore", "--from", backup, "--dir", to}, more...)
			return report(t, now, args...), "file://" + to
		}
		server, log := startLog(t, old, dir)
		for n := range 4 {
			pay(t, old, log, n)
			report(t, old, "backup", "run", "--log", log, "--to", backup)
		}
		stored := records(t, old, log)
		before := report(t, old, "backup", "verify", "--from", backup)
		require.Equal(t, []int{1, 1}, before.HighWaterMarks)
		server.stop(t)

		require.Equal(t, before, report(t, now, "backup", "verify", "--from", backup))
		result, restored := restore()
		require.Equal(t, before.ClusterKey, result.RestoredFrom)
		require.Equal(t, stored, records(t, now, restored))
		require.Regexp(t, `0 +paid `, run(t, now.waltz(t), "log", "read", "--log", restored))
		_, err := try(patient(t), now.waltz(t), "log", "append", "--log", restored, "--write", "account:2", "--hwm", "0", "late")
		require.ErrorContains(t, err, "lock conflict")

		_, log = startLog(t, now, dir)
		pay(t, now, log, 4)
		continued := report(t, now, "backup", "run", "--log", log, "--to", backup)
		require.Equal(t, 1, continued.Added)
		require.Equal(t, 5, continued.Transactions)
		require.Equal(t, []int{2, 1}, report(t, now, "backup", "verify", "--from", backup).HighWaterMarks)
		_, restored = restore()
		require.Equal(t, records(t, now, log), records(t, now, restored))
		result, _ = restore("--until", stored[len(stored)-1].Time)
		require.Equal(t, []int{1, 1}, result.Cuts)

		// The release reads and continues what the checkout has written.
		pay(t, now, log, 5)
		report(t, old, "backup", "run", "--log", log, "--to", backup)
		require.Equal(t, []int{2, 2}, report(t, old, "backup", "verify", "--from", backup).HighWaterMarks)
		result, _ = restore("--until", "complete")
		require.Equal(t, []int{2, 2}, result.Cuts)
	})
}

// The same holds for a backup of which the release has left only packs and a checkpoint.
func TestPacks(t *testing.T) {
	eachBaseline(t, checkPacks, func(t *testing.T, old, now *release) {
		backup := filepath.Join(t.TempDir(), "backup")
		server, log := startLog(t, old, t.TempDir())
		for round, r := range []*release{old, now} {
			for n := range partitions {
				pay(t, r, log, round*partitions+n)
			}
			require.Equal(t, partitions, report(t, r, "backup", "run", "--log", log, "--to", backup).Added)
			server.until(t, func(context.Context) error {
				report(t, r, "backup", "run", "--log", log, "--to", backup, "--packs", "--pack-age", "1s")
				if report(t, r, "backup", "prune", "--from", backup, "--keep", "0").Deleted == 0 {
					return errors.New("nothing is packed yet")
				}
				return nil
			})

			for _, reader := range []*release{old, now} {
				require.Equal(t, []int{round, round}, report(t, reader, "backup", "verify", "--from", backup).HighWaterMarks)
			}
			restored := filepath.Join(t.TempDir(), "log")
			report(t, now, "restore", "--from", backup, "--dir", restored)
			require.Equal(t, records(t, old, log), records(t, now, "file://"+restored))
		}
	})
}

// A log that a release has restored still knows its origin, so a sink of the original continues.
func TestLogThatAReleaseRestored(t *testing.T) {
	eachBaseline(t, checkBackup, func(t *testing.T, old, now *release) {
		dir, db := t.TempDir(), newSQLite(t)
		file, backup, restored := dir+"/payments.yaml", dir+"/backup", dir+"/restored"
		_, log := startLog(t, old, t.TempDir())
		require.NoError(t, os.WriteFile(file, fmt.Appendf(nil, `
sink: payments
source: { log: %q, record: { n: int64 } }
target: %q
views: [{ table: paid, key: { n: d.n }, count: times }]
`, log, db), 0o600))
		pay(t, old, log, 0)
		pay(t, old, log, 1)
		run(t, old.waltz(t), "sink", "rebuild", file)
		run(t, old.waltz(t), "backup", "run", "--log", log, "--to", backup)
		run(t, old.waltz(t), "restore", "--from", backup, "--dir", restored)

		_, log = startLog(t, now, restored)
		pay(t, now, log, 2)
		run(t, now.waltz(t), "sink", "rebuild", file, "--log", log)
		require.Equal(t, []string{"0|1", "1|1", "2|1"}, selectRows(t, db, "SELECT n, times FROM paid"))
	})
}

// A backup that follows the log has the metrics that it had in a release.
func TestBackupMetrics(t *testing.T) {
	eachBaseline(t, checkOutput, func(t *testing.T, old, now *release) {
		_, log := startLog(t, old, t.TempDir())
		show := func(r *release) []string {
			address := dbtest.FreeAddress(t)
			d := start(t, r.waltz(t), "backup", "run", "--log", log, "--to", t.TempDir(), "--follow", "--metrics-listen", address)
			d.serves(t, "http://"+address+"/healthz")
			return metricsOf(t, "a backup", address)
		}
		before := show(old)
		require.Contains(t, before, "a backup has metric waltz_backup_lag_seconds gauge")
		requireNoBreaks(t, old, "backup", without(before, show(now)))
	})
}
