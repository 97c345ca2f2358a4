package e2e

import (
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/lab/torture/history"
	"github.com/waltz-log/waltz/waltz"
)

// TestKill9 kills the server again and again while workers append and read, and restarts
// it at once. It also kills the process that applies the log to SQLite. At the end it
// checks the whole history (I1, I2, I4, I5, I6, I8) and the view (I7).
func TestKill9(t *testing.T) {
	rounds, name := sized(2, 5, 50, "rounds")
	t.Run(name, func(t *testing.T) { kill9(t, newServer(t, 3), rounds) })
}

// mortal is a log that a test kills and starts again, or a part of it.
type mortal interface {
	url() string
	kill()
	start()
	logs() map[waltz.Partition][]history.Entry
}

func kill9(t *testing.T, s mortal, rounds int) {
	const partitions, appenders = 3, 2
	var jobs []job
	var workers []*child
	for i := range appenders {
		jobs = append(jobs, job{
			Kind: "append", Name: fmt.Sprint("appender-", i), Log: s.url(),
			Record: filepath.Join(t.TempDir(), "recording"), Seed: uint64(i), Goroutines: 24,
		})
		workers = append(workers, startWorker(t, jobs[i]))
	}
	feeds := job{Kind: "feed", Name: "feeder", Log: s.url(), Record: filepath.Join(t.TempDir(), "recording")}
	feeder := startWorker(t, feeds)

	view := filepath.Join(t.TempDir(), "view.db")
	viewer := func(toEnd bool) *child {
		return startWorker(t, job{Kind: "view", Name: "viewer", Log: s.url(), View: view, ToEnd: toEnd})
	}
	viewer(true).wait(t) // creates the tables first; a process that is killed while it does that keeps their lock for a while
	v := viewer(false)
	for round := range rounds {
		w := workers[round%appenders]
		have, _ := w.have()
		w.count(t, len(have)+1+rand.IntN(20)) // wait for progress, so that the next kill interrupts some work
		if round%2 == 0 {
			v.kill()
			v = viewer(false)
		}
		s.kill()
		s.start()
	}
	for _, w := range workers {
		have, _ := w.have()
		w.count(t, len(have)+5) // the server must also work after the last kill
		w.finish(t)
	}

	h := recordings(t, jobs...)
	h.Logs = s.logs()
	awaitFeeds(t, feeder, h.Logs)
	feeder.finish(t)
	h.Feeds = recordings(t, feeds).Feeds
	require.Len(t, h.Feeds, 2*partitions)
	report(t, h)
	require.NoError(t, h.Check())
	v.kill()
	requireExact(t, view, h.Logs)
	viewer(true).wait(t)
	for p, mark := range requireExact(t, view, h.Logs) {
		require.Len(t, h.Logs[p], int(mark)+1)
	}
	for p := range partitions {
		require.NoError(t, history.CheckLinear(h, waltz.Partition(p), 2000, patience()))
	}
}

// awaitFeeds waits until every feed has reached the end of the log.
func awaitFeeds(t *testing.T, feeder *child, logs map[waltz.Partition][]history.Entry) {
	t.Helper()
	for p, log := range logs {
		for _, kind := range []string{"all", "some"} {
			want := fmt.Sprintln("feeder", kind, p, len(log)-1)
			feeder.line(t, want, func(line string) (string, bool) { return "", line+"\n" == want })
		}
	}
}

// report logs how many outcomes of each kind the history has. The test fails if the
// history has too few to prove anything.
func report(t *testing.T, h *history.History) {
	t.Helper()
	count := make(map[history.Outcome]int)
	for _, o := range h.Ops {
		count[o.Outcome]++
	}
	t.Logf("%d appends: %d committed, %d conflicts, %d stale, %d refused, %d unknown; %d looks",
		len(h.Ops), count[history.Committed], count[history.Conflict], count[history.Stale], count[history.Refused],
		count[history.Unknown], len(h.Looks))
	require.Positive(t, count[history.Committed])
	require.Positive(t, count[history.Conflict])
}
