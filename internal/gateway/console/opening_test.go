//go:build browser

package console

import (
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/waltz"
)

// BenchmarkOpening measures the time from asking for a page until its content is painted, with an empty cache.
func BenchmarkOpening(b *testing.B) {
	b.Run("1000_partitions", func(b *testing.B) {
		cluster := startCluster(b, 1000)
		db := "sqlite://" + filepath.Join(b.TempDir(), "shop.db")
		s := openShop(b, service.Options{Log: "waltz://" + cluster.Servers[0].Address, Database: sqlite.At(db)}, false)
		s.order(b, 1, "tea")
		s.stop()
		page := newBrowser(b, startGateway(b, cluster.Address, "--db", db).URL)
		page.open("/")
		page.see(".verdict h2", "All is well")
		page.look("overview-1000")
		measure(b, page, "overview", "/", ".cells a")
		measure(b, page, "log", "/log", "td.id")
		measure(b, page, "views", "/views", ".view")
	})
	b.Run("10000000_transactions", func(b *testing.B) {
		dev := startDev(b, 1, "--http-listen", "127.0.0.1:0")
		c := dial(b, dev.Address)
		fillLog(b, c, 0, 10_000_000)
		middle, err := c.Fetch(b.Context(), 0, []waltz.ID{5_000_000})
		require.NoError(b, err)
		page := newBrowser(b, dev.URL)
		measure(b, page, "overview", "/", ".verdict")
		measure(b, page, "log", "/log", "td.id")
		measure(b, page, "middle", "/log?to=5000000&id=5000000", "td.id")
		measure(b, page, "time", "/log?at="+middle[0].Time.Format(time.RFC3339Nano), "td.id")
		began := time.Now()
		page.open("/log?lock=account:8")
		page.see(".progress", "10,000,000 transactions searched")
		b.ReportMetric(time.Since(began).Seconds(), "search_s")
	})
}

// measure reports the median of five openings.
func measure(b *testing.B, page *browser, name, path, selector string) {
	var added struct{ Identifier string }
	page.devTools("Page.addScriptToEvaluateOnNewDocument", object{"source": `new MutationObserver((_, observer) => {
		if (!document.querySelector("` + selector + `")) return;
		observer.disconnect();
		requestAnimationFrame(() => setTimeout(() => (window.painted = performance.now())));
	}).observe(document, {childList: true, subtree: true})`}, &added)
	defer page.devTools("Page.removeScriptToEvaluateOnNewDocument", object{"identifier": added.Identifier}, nil)
	var times []float64
	for range 5 {
		page.call("/url", object{"url": "about:blank"}, nil)
		page.devTools("Network.clearBrowserCache", object{}, nil)
		page.open(path)
		page.until("window.painted")
		times = append(times, eval[float64](page, "window.painted"))
	}
	slices.Sort(times)
	b.ReportMetric(times[2], name+"_ms")
	b.ReportMetric(0, "ns/op")
}
