package main

import (
	"encoding/json"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func replaceInFile(t *testing.T, file, from, to string) {
	text, err := os.ReadFile(file)
	require.NoError(t, err)
	require.Contains(t, string(text), from)
	require.NoError(t, os.WriteFile(file, []byte(strings.Replace(string(text), from, to, 1)), 0o600))
}

func TestAVariableThatDiffersFromTheSinkFileIsRefused(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	require.NoError(t, dialFolder(t, dir+"/log").Close())
	file := writeSink(t, dir, "file://"+dir+"/log", "sqlite://a.db")

	t.Setenv("WALTZ_DB", "sqlite://other.db")
	for _, command := range []string{"sink run", "sink rebuild", "sink export", "sink status", "sink promote"} {
		code, printed := runFor(t, append(strings.Fields(command), file)...)
		require.Equal(t, 2, code, command)
		require.Contains(t, printed, "unset WALTZ_DB", command)
	}
	require.NoFileExists(t, "other.db")
	commandSays(t, 0, "", "sink", "rebuild", file, "--db=sqlite://flag.db")
	t.Setenv("WALTZ_DB", "sqlite://./a.db")
	commandSays(t, 0, "", "sink", "rebuild", file)
	t.Setenv("WALTZ_LOG", "file://"+dir+"/other")
	commandSays(t, 2, "unset WALTZ_LOG", "sink", "run", file)
}

func TestTheDefaultsOfAConfiguration(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	configured := func(text string) string {
		file := filepath.Join(t.TempDir(), "waltz.yaml")
		require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
		return "--config=" + file
	}
	ready, _ := serveHere(t, "dev", "--dir", dir+"/log", "--listen=127.0.0.1:0")
	code, _ := get(t, strings.Replace(ready["metrics"].(string), "/metrics", "/debug/pprof/", 1))
	require.Equal(t, http.StatusNotFound, code)

	log := "--log=" + ready["address"].(string)
	commandSays(t, 0, "", "log", "append", log, "hello")
	for text, packs := range map[string]string{"": "1", "edition: 2": "1", "packs: false": "0"} {
		to := t.TempDir()
		_, stderr, code := runHere([]string{"backup", "run", log, "--to", to, configured(text)})
		require.Zero(t, code, stderr)
		commandSays(t, 0, `"packs":`+packs, "backup", "verify", "--from", to, "--output=json")
	}
	commandSays(t, 2, "waltz.yaml:1:10", "dev", "--print-config", configured("edition: 3"))
	commandSays(t, 2, "for one start", "dev", "--print-config", configured("accept-data-loss: true"))
	commandSays(t, 0, "", "dev", "--print-config", "--accept-data-loss")
	commandSays(t, 2, "delete the flag", "dev", "--print-config", "--edition", "2")
}

func TestAGatewayNoticesAnIgnoredKindWithoutARestart(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	file := stockFile(t, dir, 1, ", rare: [1], headers: [1]")
	ready, _ := serveHere(t, "dev", "--dir", dir+"/log", "--listen=127.0.0.1:0", "--http-listen=127.0.0.1:0", "--sink", file, "--report=all")
	page := webCaller{t, &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}, ""}
	const held = `{"kind":"held","data":{},"write":["stock:pen"],"high_water_mark":-1}`
	require.Contains(t, page.ask("POST", ready["url"], "/v1/partitions/0/transactions", held), "200 OK")
	commandSays(t, 0, "", "sink", "rebuild", file, "--log", ready["address"].(string))
	decide := func() string { return page.ask("GET", ready["url"], "/v1/reports/stock/stock?for=decision", "") }
	require.Contains(t, decide(), "source.ignore")
	replaceInFile(t, file, "headers:", "ignore: [held], headers:")
	require.Eventually(t, func() bool { return strings.Contains(decide(), "200 OK") }, processGiveUp, 20*time.Millisecond)
}

func TestADryRunReportsEverySink(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	require.NoError(t, dialFolder(t, dir+"/log").Close())
	log := "--log=file://" + dir + "/log"
	changed := stockFile(t, dir, 1, "")
	commandSays(t, 0, "", "sink", "rebuild", changed, log)
	commandSays(t, 0, "sink stock needs no rebuild", "sink", "rebuild", changed, log, "--replace", "--dry-run")
	replaceInFile(t, changed, "d.delta", "d.delta * 2")
	writeSink(t, dir, "", "sqlite://new.db")
	commandSays(t, 0, "version 1 is dropped", "sink", "rebuild", changed, dir, log, "--replace", "--dry-run")

	stdout, _, code := runHere([]string{"sink", "rebuild", changed, dir, log, "--dry-run", "--output=json"})
	require.Equal(t, 1, code)
	var out rebuildPlans
	require.NoError(t, json.Unmarshal([]byte(stdout), &out))
	require.Contains(t, out.Sinks[0].Error, "SINK050")
	require.True(t, out.Sinks[1].NeedsRebuild)
	require.NoFileExists(t, dir+"/new.db")
}
