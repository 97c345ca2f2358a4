package main

import (
	"bytes"
	"context"
	"database/sql"
	"fmt"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/testrun"
)

// place has the addresses of a test's log and view.
type place struct{ log, db, file string }

func newPlace(t *testing.T) place {
	dir := t.TempDir()
	file := filepath.Join(dir, "view.db")
	return place{"file://" + filepath.Join(dir, "log"), "sqlite://" + file, file}
}

func TestImportGivesTheExpectedBalances(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	trans, expected := bankFile(t)
	p := newPlace(t)
	args := []string{"import", "--log", p.log, "--db", p.db, "--partitions", "4", "--allow-overdraft", "--output", "json", trans}
	first := object(t, ledgerOutput(t, args...))
	require.Equal(t, first["rows"], first["imported"])
	requireBalances(t, expected, p.db)

	again := object(t, ledgerOutput(t, args...))
	require.Zero(t, again["imported"])
	require.Equal(t, first["rows"], again["already_done"])
	requireBalances(t, expected, p.db)

	check := object(t, ledgerOutput(t, "check", "--log", p.log, "--db", p.db, "--output", "json"))
	require.Equal(t, "ok", check["check"])
	require.Equal(t, first["rows"], check["transactions"])
	require.Zero(t, check["pending"])
}

// An import can be killed at any moment. The next run finishes it, and no row is imported
// twice (I1, I4, I7).
func TestImportSurvivesKill(t *testing.T) {
	t.Parallel()
	trans, expected := bankFile(t)
	p := newPlace(t)
	args := []string{"import", "--log", p.log, "--db", p.db, "--partitions", "3", "--allow-overdraft", "--output", "json", trans}
	kills, slowly := []int{1, 250, 500}, []string{"--concurrency", "4"} // slow enough to be killed before its end
	if !testrun.Short() {
		kills, slowly = []int{1, 3000, 6000, 9000}, nil
	}
	for _, rows := range kills {
		killWhen(t, slices.Concat(args, slowly), p.has(t, "SELECT count(*) FROM entry", rows))
	}
	last := object(t, ledgerOutput(t, args...))
	require.NotZero(t, last["already_done"])
	// The kill waits for the view. The log may be ahead of it, and may even have all rows.
	require.Equal(t, last["rows"], last["already_done"].(float64)+last["imported"].(float64))
	requireBalances(t, expected, p.db)
	check := object(t, ledgerOutput(t, "check", "--log", p.log, "--db", p.db, "--output", "json"))
	require.Equal(t, "ok", check["check"])
	require.Equal(t, last["rows"], check["transactions"])
}

// A demo is killed while transfers are pending. The next demo in the same folder finishes
// them, and all balances are right.
func TestCrossingTransfersSurviveKill(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	dir := t.TempDir()
	p := place{"file://" + filepath.Join(dir, "log"), "sqlite://" + filepath.Join(dir, "view.db"), filepath.Join(dir, "view.db")}
	args := []string{"demo", "--dir", dir, "--transfers", "4000", "--output", "json"}
	for run := range 3 {
		killWhen(t, args, p.has(t, "SELECT count(*) FROM crossing WHERE credited = 0 AND returned = 0 AND origin_id > 600", 1+run))
	}
	pending := p.count(t, "SELECT count(*) FROM crossing WHERE credited = 0 AND returned = 0")
	t.Logf("%d transfers are pending after the last kill", pending)

	r := object(t, ledgerOutput(t, "demo", "--dir", dir, "--transfers", "1000", "--output", "json"))
	require.Equal(t, "ok", r["check"])
	require.EqualValues(t, 1000, r["committed"].(float64)+r["declined"].(float64))
	require.Zero(t, p.count(t, "SELECT count(*) FROM crossing WHERE credited = 0 AND returned = 0"))
	check := object(t, ledgerOutput(t, "check", "--log", p.log, "--db", p.db, "--output", "json"))
	require.Zero(t, check["pending"])
}

// killWhen runs a command and kills it with SIGKILL as soon as is returns true. The test fails
// if the command ends before that, because then the kill proves nothing.
func killWhen(t *testing.T, args []string, is func() bool) {
	t.Helper()
	ctx, kill := context.WithCancel(t.Context())
	defer kill()
	var stderr bytes.Buffer
	cmd, err := built.command(ctx, args...)
	require.NoError(t, err)
	cmd.Stderr = &stderr
	require.NoError(t, cmd.Start())
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	ticker := time.NewTicker(5 * time.Millisecond)
	defer ticker.Stop()
	for !is() {
		select {
		case err := <-ended:
			require.Fail(t, "it ended before it could be killed", "%v: %s", err, &stderr)
		case <-ticker.C:
		}
	}
	kill()
	require.ErrorContains(t, <-ended, "killed", "%s", &stderr)
}

// has returns a function that reports whether a count in the view is at least n. The function
// is called often, so all calls use one connection.
func (p place) has(t *testing.T, query string, n int) func() bool {
	t.Helper()
	db := p.open(t)
	t.Cleanup(func() { _ = db.Close() })
	return func() bool { return count(t, db, query) >= n }
}

func (p place) open(t *testing.T) *sql.DB {
	t.Helper()
	db, err := sql.Open("sqlite", fmt.Sprintf("file:%s?mode=ro&_pragma=busy_timeout(5000)", p.file))
	require.NoError(t, err)
	return db
}

func (p place) count(t *testing.T, query string) int {
	t.Helper()
	db := p.open(t)
	defer db.Close()
	return count(t, db, query)
}

// count returns the result of a query on a view. It returns 0 if the view does not exist yet,
// or is busy.
func count(t *testing.T, db *sql.DB, query string) (n int) {
	t.Helper()
	if err := db.QueryRowContext(t.Context(), query).Scan(&n); err != nil {
		return 0
	}
	return n
}
