package e2e

import (
	"fmt"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/lab/torture/history"
	"github.com/waltz-log/waltz/internal/test/dbtest"
)

// TestBrokenConnections cuts every connection after some kilobytes, in the middle of a
// message or an answer. Appends that are sent again must be committed once (I4), and
// feeds must go on where they were (I6).
func TestBrokenConnections(t *testing.T) {
	count, name := sized(2_000, 4_000, 400_000, "appends")
	t.Run(name, func(t *testing.T) { brokenConnections(t, newServer(t, 2), count) })
}

func brokenConnections(t *testing.T, s *devServer, count int) {
	const appenders = 2
	var jobs []job
	var workers []*child
	proxies := make([]*dbtest.Proxy, appenders+1)
	for i := range proxies {
		proxies[i] = dbtest.NewProxy(t, s.url())
		proxies[i].LimitBytes(64<<10, 64<<10)
	}
	for i := range appenders {
		jobs = append(jobs, job{
			Kind: "append", Name: fmt.Sprint("appender-", i), Log: proxies[i].URL(), Calls: count / appenders,
			Record: filepath.Join(t.TempDir(), "recording"), Seed: uint64(i), Goroutines: 16,
		})
		workers = append(workers, startWorker(t, jobs[i]))
	}
	feeds := job{Kind: "feed", Name: "feeder", Log: proxies[appenders].URL(), Record: filepath.Join(t.TempDir(), "recording")}
	feeder := startWorker(t, feeds)
	for _, w := range workers {
		w.wait(t)
	}

	h := recordings(t, jobs...)
	h.Logs = s.logs()
	proxies[appenders].LimitBytes(0, 0)
	awaitFeeds(t, feeder, h.Logs)
	feeder.finish(t)
	h.Feeds = recordings(t, feeds).Feeds
	report(t, h)
	cuts := proxies[0].Cuts() + proxies[1].Cuts()
	t.Logf("%d connections of the appenders were cut, %d of the feeds", cuts, proxies[appenders].Cuts())
	require.Positive(t, cuts)
	require.NoError(t, h.Check())
	for p := range h.Logs {
		require.NoError(t, history.CheckLinear(h, p, 2000, patience()))
	}
}
