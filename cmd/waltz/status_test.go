package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/internal/lab/torture/tcplink"
	"github.com/waltz-log/waltz/internal/ops/health"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/statustest"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/internal/text/runbook"
)

func TestStatusOfALogInOneProcess(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	node, err := embedded.Open(t.Context(), embedded.Options{Dir: dir, Listen: "127.0.0.1:0"})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, node.Close(context.Background())) })
	log := "waltz://" + node.Addr().String()
	says := func(want int, args ...string) (stdout, stderr string) {
		t.Helper()
		stdout, stderr, code := runHere(args)
		require.Equal(t, want, code, stdout+stderr)
		return stdout, stderr
	}
	stdout, _ := says(0, "status", "--log", log, "--timeout", "2m")
	require.Contains(t, stdout, "views      absent  not given (--db, --sink)\n")
	require.Contains(t, stdout, "\nall is well\n")
	require.Contains(t, stdout, "\n4 risks for production: see --strict\n")
	stdout, _ = says(1, "status", "--log", log, "--timeout", "2m", "--strict")
	require.Regexp(t, `(?s)risk: log: It runs in one process.*no policy file.*Add --db or --sink.*No backup`, stdout)
	require.NotContains(t, stdout, "all is well")
	_, stderr := says(1, "cluster", "status", "--server", node.Addr().String())
	require.Contains(t, stderr, "run: waltz status --log "+log+"\n")

	// The sink's file names the log.
	file := filepath.Join(t.TempDir(), "sales.yaml")
	text := "sink: sales\ntarget: " + sqliteFile(t) + "\nsource: { log: '" + log + "', record: { n: int64 } }\nviews: [ { table: sale, key: { n: d.n }, count: times } ]\n"
	require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
	says(0, "log", "append", "--log", log, `{"n":"twelve"}`)
	says(1, "sink", "rebuild", file)
	stdout, stderr = says(1, "status", "--sink", file, "--timeout", "2m", "--output", "json")
	require.Equal(t, "waltz: something is broken: 1 problem\n", stderr)
	require.Contains(t, stdout, `"runbook_url":"`+runbook.ViewBehind.URL())
	var v health.Verdict
	require.NoError(t, json.Unmarshal([]byte(stdout), &v))
	require.Equal(t, []any{false, health.OK, health.Bad}, []any{v.Well, v.Parts[0].Level, v.Parts[1].Level})
	require.Equal(t, "waltz sink rebuild "+file, v.Parts[1].Findings[0].Command)

	// A mistake in one file does not hide the rest.
	require.NoError(t, os.WriteFile(file, []byte(text+"typo: 1\n"), 0o600))
	stdout, _ = says(1, "status", "--log", log, "--sink", file, "--timeout", "2m")
	require.Regexp(t, `log +ok `, stdout)
	require.Contains(t, stdout, "The file has mistakes. To see them:\n  waltz sink lint "+file+"\n")
	_, stderr = says(2, "status", "--sink", filepath.Dir(file))
	require.Contains(t, stderr, "is a folder")

	// The program that has a folder open may well be healthy.
	stdout, _ = says(1, "status", "--log", "file://"+dir, "--timeout", "2m")
	require.Regexp(t, `log +unknown `, stdout)
	require.NotContains(t, stdout, "start its servers")

	// The databases are checked even if the log is away.
	stdout, _ = says(1, "status", "--log", "waltz://"+dbtest.FreeAddress(t), "--db", "postgres://app:Tr0ub4dor@"+dbtest.FreeAddress(t)+"/app", "--timeout", "200ms")
	require.Contains(t, stdout, "bad: log: It can't be reached")
	require.Contains(t, stdout, ": database postgres://")
	require.NotContains(t, stdout, "Tr0ub4dor")

	says(2, "status")
	says(2, "status", "--log", "nonsense")
}

func TestStatusPrefersTheLogOfASinkFileToTheVariable(t *testing.T) {
	named, variable := "waltz://"+dbtest.FreeAddress(t), "waltz://"+dbtest.FreeAddress(t)
	t.Setenv("WALTZ_LOG", variable)
	for written, want := range map[string]string{"log: '" + named + "', ": named, "": variable} {
		file := filepath.Join(t.TempDir(), "sales.yaml")
		text := "sink: sales\ntarget: sqlite://sales.db\nsource: { " + written + "record: { n: int64 } }\nviews: [ { table: sale, key: { n: d.n }, count: times } ]\n"
		require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
		stdout, stderr, code := runHere([]string{"status", "--sink", file, "--timeout", "200ms"})
		require.Equal(t, 1, code, stderr)
		require.Contains(t, stdout, "waltz log hwm --log "+want+"\n")
	}
}

func TestTheTimeoutOfAStatusCoversFrozenServers(t *testing.T) {
	t.Parallel()
	frozen := logBehindProxy(t)
	frozen.Set(tcplink.Trouble{Mute: true, Deaf: true})
	db := "postgres://app@" + frozen.Address() + "/app"
	for _, args := range [][]string{{"status", "--log", frozen.URL(), "--db", db}, {"migrate", "status", "--db", db}} {
		began := time.Now()
		stdout, stderr, code := runHere(append(args, "--timeout", "200ms"))
		require.Equal(t, 1, code, stdout+stderr)
		require.Less(t, time.Since(began), answerMax, args)
	}
}

func TestMigrateStatusChecksOnlyOnRequest(t *testing.T) {
	t.Parallel()
	db := sqliteFile(t)
	commandSays(t, 0, "", "migrate", "up", "--db", db)
	commandSays(t, 0, `"verdict":{"well":true`, "migrate", "status", "--db", db, "--check", "-o", "json")
	require.NoError(t, sqldb.Exec(t.Context(), db, "DROP TABLE waltz_sinks"))
	commandSays(t, 0, "waltz migrate up --db "+db, "migrate", "status", "--db", db)
	commandSays(t, 1, "1 problem", "migrate", "status", "--db", db, "--check")
}

func TestTheMetricsOfTheStatusFollowALogThatStartsLate(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	log := logBehindProxy(t)
	log.Refuse()
	pages, _ := serveWithPages(t, "status", "--log", log.URL(), "--timeout", "10s")
	pageShows(t, pages+"/metrics", http.StatusOK, `waltz_status_problems{level="bad",runbook="log-unavailable"} 1`)
	log.Accept()
	pageShows(t, pages+"/metrics", http.StatusOK, `waltz_status_level{level="ok",part="log"} 1`, "waltz_status_risks 4")
}

func TestABrokenPolicyFileTurnsTheStatusAndItsMetrics(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	dir := t.TempDir()
	commandSays(t, 0, "", "certs", "--dir", dir)
	as := func(name string, args ...string) []string {
		return append(args, "--tls-ca", dir+"/ca.pem", "--tls-cert", dir+"/"+name+".pem", "--tls-key", dir+"/"+name+".key")
	}
	address, policy := dbtest.FreeAddress(t), dir+"/policy.yaml"
	pages, _ := serveWithPages(t, as("server", "dev", "--dir", t.TempDir(), "--listen", address, "--policy", policy)...)
	status := statustest.New(t, &built.Programs, as("admin", "--log", "waltz://"+address)...)
	status.TurnsGreen()
	require.NoError(t, os.Rename(policy, policy+".old"))
	status.Turns(runbook.LogDegraded, "policy file can't be used")
	pageShows(t, pages+"/metrics", http.StatusOK, `waltz_status_level{level="warn",part="log"} 1`)
	require.NoError(t, os.Rename(policy+".old", policy))
	status.TurnsGreen()
}

// The log's transactions are from last evening. So the first sink is idle, and the second sink is far behind while it fills.
func TestTheStatusStaysGreenThroughAnIdleNightAndAFill(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	o := embedded.Options{Dir: t.TempDir(), Listen: "127.0.0.1:0"}
	o.Server.Now = func() time.Time { return time.Now().Add(-12 * time.Hour) }
	node, err := embedded.Open(t.Context(), o)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, node.Close(context.Background())) })
	log := "waltz://" + node.Addr().String()
	var rows []byte
	for id := range 100_000 {
		rows = fmt.Appendf(rows, `{"id":%d,"n":1}`+"\n", id)
	}
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(dir+"/rows.jsonl", rows, 0o600))
	commandSays(t, 0, "", "log", "import", "--log", log, dir+"/rows.jsonl")

	file := dir + "/sizes.yaml"
	text := fmt.Appendf(nil, sizesFile, log, sqliteFile(t))
	require.NoError(t, os.WriteFile(file, text, 0o600))
	commandSays(t, 0, "", "sink", "rebuild", file)
	serveWithPages(t, "sink", "run", file)
	status := statustest.New(t, &built.Programs, "--sink", file)
	status.StaysGreen(func() {
		require.NoError(t, os.WriteFile(dir+"/next.yaml", append(text, "version: 2\n"...), 0o600))
		commandSays(t, 0, "", "sink", "rebuild", dir+"/next.yaml")
	})

	commandSays(t, 0, "", "sink", "pause", file)
	status.Repairs(status.Turns(runbook.ViewBehind, "paused"))
}
