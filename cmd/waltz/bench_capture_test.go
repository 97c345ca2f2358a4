//go:build linux

package main

import (
	"database/sql"
	"encoding/json"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/lab/bench/capturebench"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

func TestBenchCaptureMeasuresAndLeavesNothing(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	server := dbtest.PostgreSQL(t).URL("postgres") // its own, since the benchmark forces checkpoints
	dir := t.TempDir()
	cmd, err := built.command("bench", "capture", "--postgres", server, "--db", server, "--dir", dir, "-o", "json",
		"--accounts", "100", "--transactions", "20", "--rounds", "1", "--rate", "100", "--duration", "200ms")
	require.NoError(t, err)
	var stderr lines
	cmd.Stderr = &stderr
	stdout, err := cmd.Output()
	require.NoError(t, err, stderr.String())

	var f capturebench.Figures
	require.NoError(t, json.Unmarshal(stdout, &f))
	require.EqualValues(t, 100+10+1+1, f.Copy.Rows)
	for _, figure := range []any{f.Copy.Ratio, f.Copy.PeakMemory, f.CPU.Mirrors.Waltz, f.Delay.Max, f.Large.PeakMemory} {
		require.Positive(t, figure, string(stdout))
	}

	files, err := os.ReadDir(dir)
	require.NoError(t, err)
	require.Empty(t, files)
	var left int
	require.NoError(t, sqldb.With(server, func(db *sql.DB) error {
		const query = "SELECT (SELECT count(*) FROM pg_replication_slots) + count(*) FROM pg_database WHERE datname LIKE 'waltz_bench%'"
		return db.QueryRowContext(t.Context(), query).Scan(&left)
	}))
	require.Zero(t, left)
}
