package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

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
	cmd := newSinkRun()
	cmd.Flags().String("log-level", "", "")
	running, err := loadRunning(cmd, files)
	require.NoError(t, err)
	page := httptest.NewRecorder()
	sinkPages(running).ServeHTTP(page, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/metrics", nil))
	require.Equal(t, http.StatusOK, page.Code, page.Body.String())
	require.Contains(t, page.Body.String(), `waltz_sink_changes_total{view="alone"} 0`)
	require.Contains(t, page.Body.String(), `waltz_sink_changes_total{db="sqlite:///a.db",version="1",view="s"} 0`)
	require.Contains(t, page.Body.String(), `waltz_sink_changes_total{db="sqlite:///a.db",version="2",view="s"} 0`)
	require.Contains(t, page.Body.String(), `waltz_sink_materialized_seconds_total{materialized="big",view="alone"} 0`)
	require.NotContains(t, page.Body.String(), "secret")

	_, err = loadRunning(cmd, append(files, files[1]))
	require.ErrorContains(t, err, "are both the sink s")
}
