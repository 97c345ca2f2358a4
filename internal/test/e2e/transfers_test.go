package e2e

import (
	"fmt"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/lab/torture/history"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/waltz"
)

// TestTransfers runs several processes that move money between the same few accounts. Two
// of them share a view, and one has a view of its own. The whole history must follow all
// rules, no account may be overdrawn, and both views must be exact.
func TestTransfers(t *testing.T) {
	count, name := sized(350, 1_500, 300_000, "movements")
	t.Run(name, func(t *testing.T) { transfers(t, newServer(t, 2), count, false) })
}

// TestTransfersWhileTheServerDies is like TestTransfers, but it also kills the server
// again and again.
func TestTransfersWhileTheServerDies(t *testing.T) {
	testrun.Long(t)
	count, name := sized(1_000, 1_500, 300_000, "movements")
	t.Run(name, func(t *testing.T) { transfers(t, newServer(t, 2), count, true) })
}

func transfers(t *testing.T, s *devServer, count int, kill bool) {
	const processes = 3
	dir := t.TempDir()
	views := []string{filepath.Join(dir, "shared.db"), filepath.Join(dir, "shared.db"), filepath.Join(dir, "own.db")}
	var jobs []job
	var workers []*child
	for i := range processes {
		jobs = append(jobs, job{
			Kind: "move", Name: fmt.Sprint("mover-", i), Log: s.url(), View: views[i], Calls: count / processes, Accounts: 12,
			Record: filepath.Join(dir, fmt.Sprint("recording-", i)), Seed: uint64(i), Goroutines: 12,
		})
		workers = append(workers, startWorker(t, jobs[i]))
	}
	kills, _ := sized(2, 3, 100, "")
	for i := 0; kill && i < kills; i++ {
		have, _ := workers[0].have()
		workers[0].count(t, len(have)+2) // wait for progress between two kills
		s.kill()
		s.start()
	}
	for _, w := range workers {
		w.wait(t)
	}

	h := recordings(t, jobs...)
	h.Logs = s.logs()
	report(t, h)
	require.NoError(t, h.Check())
	for p, log := range h.Logs {
		requireOneEach(t, log)
		require.NoError(t, history.CheckLinear(h, p, 2000, patience()))
	}
	requireExact(t, views[0], h.Logs)
	requireExact(t, views[2], h.Logs)
}

// requireOneEach checks that no business key is in the log twice.
func requireOneEach(t *testing.T, log []history.Entry) {
	t.Helper()
	seen := make(map[string]waltz.ID)
	for _, e := range log {
		if e.Key == "" {
			continue
		}
		before, twice := seen[e.Key]
		require.False(t, twice, "key %q is in %d and in %d", e.Key, before, e.ID)
		seen[e.Key] = e.ID
	}
}

// TestKeyHoldsForEver uses a business key, then appends many other transactions and
// restarts the server. A new process that uses the same key must learn that it was done,
// with the old view and with a new one. The server has forgotten the key's lock by then.
func TestKeyHoldsForEver(t *testing.T) {
	count, name := sized(2_000, 2_000, 2_000_000, "other transactions")
	t.Run(name, func(t *testing.T) { keyHolds(t, newServer(t, 1), count) })
}

func keyHolds(t *testing.T, s *devServer, count int) {
	dir := t.TempDir()
	run := func(name, view string) string {
		p := startWorker(t, job{
			Kind: "key", Name: name, Key: "invoice 4711", Log: s.url(),
			View: filepath.Join(dir, view), Record: filepath.Join(dir, name),
		})
		defer p.wait(t)
		return p.line(t, "the result", func(line string) (string, bool) { return line, true })
	}
	require.Equal(t, "done 0 false", run("first", "old.db"))
	require.Equal(t, "done 0 true", run("at once", "old.db"))
	writeMany(t, s, count, 20)
	s.kill()
	s.start()
	require.Equal(t, "done 0 true", run("late", "old.db"))
	require.Equal(t, "done 0 true", run("late on a new view", "new.db"))
	require.Equal(t, waltz.ID(count), mark(t, s), "nothing was added")
}
