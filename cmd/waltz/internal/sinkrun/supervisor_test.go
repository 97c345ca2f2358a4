package sinkrun

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/sinks"
	"github.com/waltz-log/waltz/waltz"
)

// logBehindProxy starts a log, and returns a link to it that can be cut.
func logBehindProxy(t *testing.T) *dbtest.Proxy {
	log, err := embedded.Open(t.Context(), embedded.Options{Dir: t.TempDir(), Listen: "127.0.0.1:0"})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, log.Close(context.WithoutCancel(t.Context()))) })
	return dbtest.NewProxy(t, "waltz://"+log.Addr().String())
}

// viewOfOnePartition can only tell that it applies partition 0.
type viewOfOnePartition struct{ sinks.View }

func (viewOfOnePartition) Status() []applier.PartitionStatus {
	return make([]applier.PartitionStatus, 1)
}

func TestSinkThatLosesItsLogIsNotUp(t *testing.T) {
	t.Parallel()
	link := logBehindProxy(t)
	c, err := waltz.Dial(t.Context(), link.URL(), waltz.Options{})
	require.NoError(t, err)
	defer c.Close()
	const file = "sink: s\nsource: { record: { n: int64 } }\ntarget: sqlite:///s.db\nviews: [{ table: t, key: { n: d.n } }]\n"
	s, err := sinks.Parse("s.yaml", []byte(file), sinks.Options{})
	require.NoError(t, err)
	r := &runningSink{Sink: s}
	r.view.Store(new(sinks.View(viewOfOnePartition{})))
	ctx, stop := context.WithCancel(t.Context())
	var watcher sync.WaitGroup
	watcher.Go(func() { watchLog(ctx, c, []*runningSink{r}, 100*time.Millisecond, slog.New(slog.DiscardHandler)) })
	defer watcher.Wait()
	defer stop()

	link.Refuse()
	require.Eventually(t, func() bool { return !r.up() }, time.Minute, 10*time.Millisecond)
	link.Accept()
	require.Eventually(t, r.up, time.Minute, 10*time.Millisecond)
}

// One process can run a sink in two versions and for two databases. Only then do its metrics have more labels.
func TestMetricsOfSinksWithOneName(t *testing.T) {
	var files []string
	for i, head := range []string{
		"sink: alone\ntarget: sqlite:///a.db\nderived: [{ view: big, materialized: true, sql: SELECT n FROM t }]", "sink: s\ntarget: sqlite:///a.db",
		"sink: s\nversion: 2\ntarget: sqlite:///a.db", "sink: s\ntarget: postgres://u:secret@localhost/b",
	} {
		files = append(files, filepath.Join(t.TempDir(), fmt.Sprint(i, ".yaml")))
		require.NoError(t, os.WriteFile(files[i], []byte(head+"\nsource: { record: { n: int64 } }\nviews: [{ table: t, key: { n: d.n } }]\n"), 0o600))
	}
	load := func(file string) (*sinks.Sink, error) { return sinks.Load(file, sinks.Options{}) }
	running, err := Load(files, load)
	require.NoError(t, err)
	page := httptest.NewRecorder()
	registry := prometheus.NewRegistry()
	registry.MustRegister(running.Collector())
	promhttp.HandlerFor(registry, promhttp.HandlerOpts{}).ServeHTTP(page, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/metrics", nil))
	require.Equal(t, http.StatusOK, page.Code, page.Body.String())
	require.Contains(t, page.Body.String(), `waltz_sink_changes_total{view="alone"} 0`)
	require.Contains(t, page.Body.String(), `waltz_sink_changes_total{db="sqlite:///a.db",version="1",view="s"} 0`)
	require.Contains(t, page.Body.String(), `waltz_sink_changes_total{db="sqlite:///a.db",version="2",view="s"} 0`)
	require.Contains(t, page.Body.String(), `waltz_sink_materialized_seconds_total{materialized="big",view="alone"} 0`)
	require.NotContains(t, page.Body.String(), "secret")

	_, err = Load(append(files, files[1]), load)
	require.ErrorContains(t, err, "are both the sink s")
}
