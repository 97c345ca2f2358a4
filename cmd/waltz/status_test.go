package main

import (
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/internal/ops/health"
	"github.com/waltz-log/waltz/internal/test/dbtest"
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
	require.Contains(t, stdout, "bad: database postgres://")
	require.NotContains(t, stdout, "Tr0ub4dor")

	says(2, "status")
	says(2, "status", "--log", "nonsense")
	says(2, "status", "--log", log, "--dropped-reactions", "charge")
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
