package failover

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/failover/seatcheck"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

// moveToCluster moves the log as the manual says, but forgets to stop the owner. Its buyers never pause.
func moveToCluster(t *testing.T, d *seatsDrill) {
	waltz, err := commands.Path("./cmd/waltz", testrun.ProgramFlags()...)
	require.NoError(t, err)
	database := d.pair.URL(d.database)
	backup := filepath.Join(t.TempDir(), "backup")
	stopBuyers := d.buyers.start(t.Context(), d.rng.Uint64(), d.fleet.all)
	defer stopBuyers()
	soldBefore := d.work(t, d.fleet.all)[0]
	writer, err := seatcheck.WriterOf(t.Context(), d.primary(), soldBefore)
	require.NoError(t, err)
	forgotten := d.fleet.owner(t)
	moved := d.fleet.except(forgotten)

	for _, p := range moved {
		stopCleanly(t, p)
	}
	output(t, waltz, "log", "seal", "--log", database)
	sealed := d.read(t, d.pair.Primary()).Log
	output(t, waltz, "backup", "run", "--log", database, "--to", backup)
	require.Contains(t, d.buyers.send(t.Context(), forgotten, d.buyers.newBooking("")).Answer, "503")
	cluster := makeCluster(t, waltz, "--from", backup, "--move-from", database)
	for _, p := range moved {
		p.variables = seatsVariables(cluster, database)
		stopped.end(t, p)
		d.ask(t, p, soldBefore)
	}
	d.work(t, moved)
	require.Equal(t, seatcheck.Unknown, d.buyers.send(t.Context(), forgotten, d.buyers.newBooking("")).Outcome)
	stopBuyers()

	state := d.read(t, d.pair.Primary())
	require.Equal(t, sealed, state.Log, "the sealed log has changed")
	state.Log, err = seatcheck.ParseExport(output(t, waltz, "log", "export", "--log", cluster))
	require.NoError(t, err)
	d.check(t, seatcheck.Round{Surviving: state})
	writerNow, err := seatcheck.WriterOf(t.Context(), d.primary(), soldBefore)
	require.NoError(t, err)
	require.Equal(t, writer, writerNow, "the table was rebuilt")
	d.counts["transactions after the move to a cluster"] = len(state.Log) - len(sealed)
}

// makeCluster runs the program of make cluster with flags of waltz restore, and returns the log's address.
func makeCluster(t *testing.T, waltz string, restore ...string) string {
	script, err := commands.Path("./scripts/cluster", testrun.ProgramFlags()...)
	require.NoError(t, err)
	dir := t.TempDir()
	t.Cleanup(func() { output(t, script, "-dir", dir, "down") })
	words := strings.Fields(output(t, script, append([]string{"-waltz", waltz, "-dir", dir, "up"}, restore...)...))
	return words[len(words)-1]
}

// output runs a command that limits its own time, and returns its stdout.
func output(t *testing.T, file string, args ...string) string {
	t.Helper()
	var stderr strings.Builder
	cmd := exec.Command(file, args...)
	cmd.Stderr = &stderr
	stdout, err := cmd.Output()
	require.NoError(t, err, "%v: %s", args, stderr.String())
	return string(stdout)
}
