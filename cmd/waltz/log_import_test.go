package main

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/waltz"
)

// Two processes import the same file, while they, the server and its storage are killed.
func TestAnImportSurvivesKills(t *testing.T) {
	t.Parallel()
	c := startMembers(t, 1)
	log, rows := "waltz://"+c.server.addr, testrun.Size(60_000, 300_000, 3_000_000)
	var text bytes.Buffer
	for i := range rows {
		fmt.Fprintf(&text, "{\"n\":%d,\"p\":%d}\n", i, i%2)
	}
	file := filepath.Join(t.TempDir(), "rows.jsonl")
	require.NoError(t, os.WriteFile(file, text.Bytes(), 0o600))
	start := func() *exec.Cmd {
		cmd, err := built.command("log", "import", "--log", log, "--timeout", "2m", "--log-level", "error", "--partition-field", "p", file)
		require.NoError(t, err)
		cmd.Stderr = os.Stderr
		require.NoError(t, cmd.Start())
		t.Cleanup(func() { _ = cmd.Process.Kill() }) // it may have ended
		return cmd
	}
	client, err := waltz.Dial(t.Context(), log, waltz.Options{})
	require.NoError(t, err)
	defer client.Close()
	// moved waits for a new row of partition 0, unless it has all.
	moved := func() {
		feed, err := client.Subscribe(t.Context(), waltz.SubscribeOptions{From: min(mark(t, client)+1, waltz.ID(rows/2-1))})
		require.NoError(t, err)
		defer feed.Close()
		_, err = feed.Next(t.Context(), 1)
		require.NoError(t, err)
	}

	killed := start()
	moved()
	_ = killed.Process.Kill() // it may have ended
	_ = killed.Wait()
	importers := []*exec.Cmd{start(), start()}
	for _, m := range []*member{c.server, c.storages[0], c.server} {
		moved()
		m.end(syscall.SIGKILL)
		m.start()
	}
	for _, cmd := range importers {
		require.NoError(t, cmd.Wait())
	}
	for p := range 2 {
		n := p
		for tx, err := range client.Read(t.Context(), waltz.Partition(p), 0, waltz.ID(rows)) {
			require.NoError(t, err)
			if want := fmt.Sprintf(`{"n":%d,"p":%d}`, n, p); want != string(tx.Data) {
				t.Fatalf("transaction %d of partition %d is %s, want %s", tx.ID, p, tx.Data, want)
			}
			n += 2
		}
		require.Equal(t, rows+p, n)
	}
}

func TestAppendWarnsOfJSONLines(t *testing.T) {
	t.Parallel()
	for data, warns := range map[string]bool{"{\"a\":1}\r\n\r\n{\"a\":2}\r\n": true, "{\"a\":1}\n": false, "{\n\"a\":1\n}\n": false, "1\n2\n": false} {
		var stderr lines
		err := run(t.Context(), []string{"log", "append", "--log", "file://" + t.TempDir()}, strings.NewReader(data), io.Discard, &stderr)
		require.Error(t, err, "there is no log")
		require.Equal(t, warns, strings.Contains(stderr.String(), "waltz log import appends one for each line"), data)
	}
}
