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

// importers are processes that import the same file into a log with two partitions.
type importers struct {
	t         *testing.T
	log, file string
	rows      int
	client    *waltz.Client
}

// importedRow returns a row of their file. The keys of partition 0 repeat, so it gets many small
// messages, and a kill comes in the middle of the import. Partition 1 gets large ones.
func importedRow(n int) string {
	return fmt.Sprintf(`{"n":%d,"p":%d,"k":%d}`, n, n%2, max(n%200, n%2*n))
}

func newImporters(t *testing.T, log string) *importers {
	im := &importers{t: t, log: log, file: filepath.Join(t.TempDir(), "rows.jsonl"), rows: testrun.Size(40_000, 200_000, 2_000_000)}
	var text bytes.Buffer
	for n := range im.rows {
		fmt.Fprintln(&text, importedRow(n))
	}
	err := os.WriteFile(im.file, text.Bytes(), 0o600)
	require.NoError(t, err)
	im.client, err = waltz.Dial(t.Context(), log, waltz.Options{})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, im.client.Close()) })
	return im
}

func (im *importers) start() *exec.Cmd {
	cmd, err := built.command("log", "import", "--log", im.log, "--timeout", "2m", "--log-level", "error", "--partition-field", "p", "--key-field", "k", im.file)
	require.NoError(im.t, err)
	cmd.Stderr = os.Stderr
	require.NoError(im.t, cmd.Start())
	im.t.Cleanup(func() { _ = cmd.Process.Kill() }) // it may have ended
	return cmd
}

// moved waits for a new row of partition 0, unless it has all.
func (im *importers) moved() {
	next := min(mark(im.t, im.client)+1, waltz.ID(im.rows/2-1))
	feed, err := im.client.Subscribe(im.t.Context(), waltz.SubscribeOptions{From: next})
	require.NoError(im.t, err)
	defer feed.Close()
	_, err = feed.Next(im.t.Context(), 1)
	require.NoError(im.t, err)
	im.t.Logf("partition 0 has %d of %d rows", next+1, im.rows/2)
}

// finish waits for processes, and checks that the log has each row once, and in order.
func (im *importers) finish(running ...*exec.Cmd) {
	for _, cmd := range running {
		require.NoError(im.t, cmd.Wait())
	}
	for p := range 2 {
		n := p
		for tx, err := range im.client.Read(im.t.Context(), waltz.Partition(p), 0, waltz.ID(im.rows)) {
			if err != nil || importedRow(n) != string(tx.Data) {
				im.t.Fatalf("transaction %d of partition %d is %s, want %s (%v)", tx.ID, p, tx.Data, importedRow(n), err)
			}
			n += 2
		}
		require.Equal(im.t, im.rows+p, n)
	}
}

// An import is killed. Then two run at once, while the server and its storage are killed.
func TestAnImportSurvivesKills(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	c := startMembers(t, 1)
	im := newImporters(t, "waltz://"+c.server.addr)
	killed := im.start()
	im.moved()
	_ = killed.Process.Kill() // it may have ended
	_ = killed.Wait()
	first, second := im.start(), im.start()
	for _, m := range []*member{c.server, c.storages[0], c.server} {
		im.moved()
		m.end(syscall.SIGKILL)
		m.start()
	}
	im.finish(first, second)
}

// Two servers are killed in turn, so that the partitions move between them while two imports run.
func TestAnImportSurvivesFailovers(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	_, place, _ := strings.Cut(servers.ZooKeeper(t).NewDatabase(t), "@")
	create := []string{"cluster", "create", "--zk", place, "--partitions", "2"}
	for _, name := range []string{"s1", "s2", "s3"} {
		s := newMember(t, "storage", "run", "--name", name, "--dir", t.TempDir())
		s.start()
		create = append(create, "--storage", name+"="+s.addr)
	}
	_, stderr, code := runHere(create)
	require.Zero(t, code, stderr)
	a, b := newMember(t, "server", "run", "--zk", place, "--name", "a"), newMember(t, "server", "run", "--zk", place, "--name", "b")
	a.start()
	b.start()
	im := newImporters(t, "waltz://"+a.addr+","+b.addr)
	first, second := im.start(), im.start()
	for _, m := range []*member{a, b, a, b} {
		im.moved()
		m.end(syscall.SIGKILL)
		im.moved()
		m.start()
	}
	im.finish(first, second)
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
