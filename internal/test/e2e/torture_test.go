package e2e

import (
	"encoding/json"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/lab/torture/localcluster"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

// TestTorture runs waltz torture: in its short form with the faults that need no patience. In its long
// form, every fault comes until a million transactions are done, with four seeds.
func TestTorture(t *testing.T) {
	testrun.Long(t)
	some := []string{"--hits", "1", "--transactions", "5000", "--locks", "100", "--faults", "kill-server,kill-storage,kill-client,cut,lone-storage"}
	t.Run("some_faults", func(t *testing.T) { torture(t, 1, some...) })
	t.Run("postgresql", torturePostgreSQL)
	if testrun.Short() {
		return
	}
	for seed := range testrun.Size(0, 1, 4) {
		t.Run(fmt.Sprint("every_fault_", seed+1), func(t *testing.T) {
			torture(t, seed+1, testrun.Size(nil, []string{"--transactions", "20000", "--hits", "1"}, nil)...)
		})
	}
	// Servers that were away come back to partitions that others own now.
	t.Run("paused_servers", func(t *testing.T) {
		torture(t, 3, "--duration", "50s", "--partitions", "2", "--clients", "3", "--faults", "pause-server")
	})
	t.Run("everything_killed", func(t *testing.T) {
		torture(t, 1, "--hits", "6", "--transactions", "0", "--faults", "kill-all")
	})
	t.Run("paused_zookeeper", func(t *testing.T) {
		torture(t, 1, "--hits", "1", "--transactions", "0", "--clients", "1", "--inflight", "16", "--faults", "zookeeper-pause")
	})
	t.Run("wiped_storages", func(t *testing.T) {
		torture(t, 1, "--hits", "4", "--transactions", "0", "--faults", "wipe-storage")
	})
	// Disks are replaced while the log is trimmed, and its archive comes and goes.
	t.Run("retention", func(t *testing.T) {
		torture(t, 1, "--hits", "2", "--transactions", "60000", "--partitions", "2", "--retention", "2MiB",
			"--faults", "wipe-storage,kill-server,kill-storage,kill-backup,archive-away")
	})
	// Partitions move while appends go on, and there are few locks, so that many appends meet.
	t.Run("restarts", func(t *testing.T) {
		torture(t, 1, "--hits", "4", "--transactions", "0", "--locks", "50", "--faults", "restart")
	})
}

// torturePostgreSQL also checks that the run leaves no schema behind, and does not touch the database's own log.
func torturePostgreSQL(t *testing.T) {
	address := dbtest.PostgreSQL(t).NewDatabase(t)
	db, err := pgx.Connect(t.Context(), address)
	require.NoError(t, err)
	defer db.Close(t.Context())
	_, err = db.Exec(t.Context(), "CREATE SCHEMA waltz_log")
	require.NoError(t, err)
	size := testrun.Size(
		[]string{"--hits", "1", "--transactions", "0", "--inflight", "4", "--faults", "kill-server,cut"},
		[]string{"--hits", "1", "--transactions", "20000", "--clients", "3"},
		[]string{"--clients", "3"},
	)
	torture(t, 1, append(size, "--log", address, "--locks", "100")...)
	var left []string
	require.NoError(t, db.QueryRow(t.Context(), `SELECT array_agg(concat_ws('.', nspname, relname))
		FROM pg_namespace n LEFT JOIN pg_class ON relnamespace = n.oid WHERE nspname LIKE 'waltz%'`).Scan(&left))
	require.Equal(t, []string{"waltz_log"}, left)
}

func torture(t *testing.T, seed int, args ...string) {
	if !testrun.Soak() {
		t.Parallel() // much of a run is waiting
	}
	dir := filepath.Join(t.TempDir(), "torture")
	t.Cleanup(func() { // if the command was killed, its processes still run
		if c, err := localcluster.Open(dir); err == nil {
			require.NoError(t, c.Stop())
		}
	})
	args = append([]string{"torture", "--seed", fmt.Sprint(seed), "--dir", dir}, args...)
	var stderr strings.Builder
	cmd := exec.CommandContext(t.Context(), plainCommand(t, "./cmd/waltz"), args...) // it gives up by itself
	cmd.Stderr = &stderr
	stdout, err := cmd.Output()
	require.NoError(t, err, "%s\n%s", stderr.String(), stdout)
	var summary struct {
		Passed       bool
		Transactions int
		Faults       map[string]int
	}
	require.NoError(t, json.Unmarshal(stdout, &summary))
	t.Logf("%d transactions; faults: %v", summary.Transactions, summary.Faults)
	require.True(t, summary.Passed)
	require.Positive(t, summary.Transactions)
}
