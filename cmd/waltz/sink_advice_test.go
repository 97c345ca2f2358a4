package main

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/poll"
)

// stockLog creates a log with one transaction for stockFile, and returns its flag.
func stockLog(t *testing.T, dir string) string {
	require.NoError(t, dialFolder(t, dir+"/log").Close())
	at := "--log=file://" + dir + "/log"
	commandSays(t, 0, "", "log", "append", at, `{"item":"pen","delta":5}`)
	return at
}

func TestAnEditedStartIsNotedUntilARebuildAppliesIt(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	at := stockLog(t, dir)
	commandSays(t, 0, "", "sink", "rebuild", stockFile(t, dir, 1, ", start: latest"), at)
	edited := stockFile(t, dir, 1, ", start: earliest")
	const note = "began elsewhere in the log than the file's start"

	commandSays(t, 0, note, "sink", "rebuild", edited, at)
	commandSays(t, 0, note, "sink", "status", edited, at)
	commandSays(t, 0, note, "status", "--sink", edited, at)
	commandSays(t, 0, "readers see the new tables", "sink", "rebuild", edited, at, "--replace")

	commandSays(t, 0, "pieces\n5\n", "sink", "export", edited, "--table=total")
	stdout, _, _ := runHere([]string{"status", "--sink", edited, at})
	require.NotContains(t, stdout, note)
}

func TestAVersionThatHasCaughtUpNamesPromote(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	at := stockLog(t, dir)
	commandSays(t, 0, "", "sink", "rebuild", stockFile(t, dir, 1, ""), at)
	next := stockFile(t, dir, 2, "")
	const advice = "has caught up, but readers don't see it"

	commandSays(t, 0, advice+". To switch them to it: waltz sink promote", "sink", "rebuild", next, at)
	commandSays(t, 0, advice+". To switch them to it, run waltz sink promote "+next, "status", "--sink", next, at)

	var output lines
	defer parallel.Start(t.Context(), func(ctx context.Context) {
		assert.NoError(t, run(ctx, []string{"sink", "run", next, at}, strings.NewReader(""), &output, &output))
	})()
	poll.EventuallyWithT(t, func(t *assert.CollectT) {
		assert.Regexp(t, "WARN.*"+advice+".*waltz sink promote", output.String())
	}, processGiveUp, 20*time.Millisecond)
}

// The manual recommends /healthz of the reports' port as their readiness probe.
func TestABrokenReportLeavesTheOthersOnHTTP(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	at := stockLog(t, dir)
	file := filepath.Join(dir, "stock.yaml")
	require.NoError(t, os.WriteFile(file, fmt.Appendf(nil, `
sink: stock
source: { record: { item: text, delta: int64 } }
target: sqlite://%s/stock.db
views: [{ table: stock, key: { item: d.item }, add: { delta: d.delta } }]
derived:
  - { view: total, materialized: true, sql: "SELECT sum(delta) AS pieces FROM stock" }
  - { view: parsed, materialized: true, sql: "SELECT json_extract(item, '$.a') AS a, count(*) AS n FROM stock GROUP BY 1" }
`, dir), 0o600))
	address := dbtest.FreeAddress(t)

	pages, _ := serveWithPages(t, "sink", "run", file, at, "--http-listen", address)

	pageShows(t, pages+"/readyz", http.StatusServiceUnavailable, "parsed, which is broken")
	pageShows(t, "http://"+address+"/healthz", http.StatusOK)
	pageShows(t, "http://"+address+"/v1/reports/stock/total", http.StatusOK, `"pieces":5`)
}
