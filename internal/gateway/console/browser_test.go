//go:build browser

package console

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/torture/localcluster"
	"github.com/waltz-log/waltz/waltz"
)

func TestBrowserOverview(t *testing.T) {
	t.Parallel()
	cluster := startCluster(t, 14)
	gateway := startGateway(t, cluster.Address)
	b := newBrowser(t, gateway.URL)
	b.open("/")
	b.see(".verdict h2", "All is well")
	b.see(".pair", "server-2")

	// The charts show a client that does not use the gateway.
	c := dial(t, "waltz://"+cluster.Servers[0].Address)
	ctx, stop := context.WithCancel(t.Context())
	var loading sync.WaitGroup
	defer loading.Wait()
	defer stop()
	loading.Go(func() {
		tick := time.Tick(10 * time.Millisecond)
		for i := 0; ctx.Err() == nil; i++ {
			<-tick
			lock := waltz.LockName("seat").ID(uint64(i * min(i%5, 1))).Write() // every fifth is the same
			_, _ = c.Append(ctx, waltz.Partition(i%14), waltz.Transaction{Locks: []waltz.Lock{lock}})
		}
	})
	for _, chart := range []string{"Appends", "Conflicts", "Commit latency"} {
		b.until(`parseFloat(document.querySelector(a[0] + " b").textContent) > 0 && document.querySelector(a[0] + " .line").getAttribute("d").includes("L")`, fmt.Sprintf("[data-chart=%q]", chart))
	}
	b.look("overview")

	killed := cluster.Storages[1]
	_, err := killed.Kill(t.Context())
	require.NoError(t, err)
	b.see(".verdict h2", "Degraded")
	b.see(".advice.bad", "start it again")
	b.see(".badge.bad", "no answer")
	b.see(".chip.bad", killed.Name)
	b.press("]")
	b.see("footer", "12 to 13 of 14")
	b.press("jj" + enter)
	b.see(".replicas h3", "Partition 13")
	b.see(".replicas .advice", killed.Name)
	b.look("overview-degraded")
	b.open("/?partition=13")
	b.see(".replicas .advice", killed.Name)
	b.press(escape)
	b.seeNo(".replicas")

	drain, _, _ := strings.Cut(b.text(".command code", "storage drain"), " && ")
	require.NoError(t, killed.Start())
	b.see(".verdict h2", "All is well")
	sh(t, drain)
	b.see(".badge", "draining")

	// The gateway goes on with the other server.
	_, err = cluster.Servers[0].Kill(t.Context())
	require.NoError(t, err)
	b.see(".advice.bad", "Server server-1")
	b.see(".verdict h2", "Degraded")

	for _, storage := range cluster.Storages[1:] {
		_, err = storage.Kill(t.Context())
		require.NoError(t, err)
	}
	b.see(".verdict h2", "Unavailable")
	b.see(".advice", "more findings about partitions")
	b.look("overview-unavailable")

	b.expect = []string{"ERR_CONNECTION", "ERR_EMPTY_RESPONSE"}
	gateway.Kill()
	b.see(".failure", "The gateway does not answer")
	b.see(".verdict h2", "Not known")
	b.look("overview-gone")
}

func TestBrowserWithoutTheRoleAdmin(t *testing.T) {
	t.Parallel()
	certs := t.TempDir()
	sh(t, "waltz certs --dir "+certs)
	dev := startDev(t, 2, append(localcluster.TLSFlags(certs, "server"), "--policy", filepath.Join(certs, "policy.yaml"))...)
	b := newBrowser(t, startGateway(t, dev.Address, append(localcluster.TLSFlags(certs, "reader"), "--http-trust-loopback")...).URL)
	b.open("/")
	b.see(".verdict h2", "The log answers")
	b.see(".advice", "lacks the role admin")
	b.see(`[data-chart="Conflicts"]`, "Needs the role admin")
	b.see(`[data-chart="Appends"] b`, "0")
	b.look("overview-reader")
}

func TestBrowserLog(t *testing.T) {
	t.Parallel()
	dev := startDev(t, 3, "--http-listen", "127.0.0.1:0")
	c, b := dial(t, dev.Address), newBrowser(t, dev.URL)
	b.open("/")
	b.see(".verdict", "one process")
	b.look("overview-dev")
	b.press("3")
	b.see(".empty", "No databases or sink files")
	b.look("views-empty")
	b.press("2")
	b.see(".empty", "No transactions yet")
	b.look("log-empty")

	b.press("f")
	b.see(".follow", "Following")
	sh(t, b.text(".empty code", "curl"))
	b.see("tbody", "greeted")
	fillLog(t, c, 0, 119)
	b.see("tbody tr:first-child", `{"n":118}`)
	const ids = `[...document.querySelectorAll("td.id")].map((e) => e.textContent)`
	showsRange := func(first, last int) {
		t.Helper()
		b.until(ids+`.join() === Array.from({length: a[0] - a[1] + 1}, (_, i) => a[0] - i).join()`, first, last)
	}
	showsRange(119, 70)
	b.press("]")
	showsRange(69, 20)
	b.press("]")
	showsRange(19, 0)
	b.press("[")
	showsRange(69, 20)
	b.call("/back", object{}, nil)
	showsRange(19, 0)

	require.NoError(t, c.DeclareKinds(t.Context(), markup))
	for _, tx := range []waltz.Transaction{
		{Data: []byte("\x00\xff<b>binary, and not a text")},
		{Data: []byte(markup + "\u202e")},
		{Header: waltz.NewKind[int](markup).Header, Key: markup, Data: fmt.Appendf(nil, `{%q:[18446744073709551615,1.10,{},null],"text":%[1]q}`, markup)},
	} {
		tx.Unseen = mark(t, c, 0) + 1
		_, err := c.Append(t.Context(), 0, tx)
		require.NoError(t, err)
	}
	b.click(".pager a", "Newest")
	showsRange(122, 73)
	b.look("log")
	b.press("j" + enter)
	b.see(".detail pre", "[\n    18446744073709551615,\n    1.10,\n    {},\n    null\n  ],")
	b.look("log-detail")
	b.press("j")
	b.see(".detail pre", markup+`\u202e`)
	b.press("j")
	b.see(".detail pre", "0000  00 ff 3c 62")
	b.look("log-binary")
	b.press(escape)
	b.seeNo(".detail")

	for i, filter := range []string{"kind", "key"} {
		b.open("/log?id=122")
		b.click(fmt.Sprintf(".detail dl > :nth-child(%d) a", 3+i), markup)
		showsRange(122, 122)
		require.Equal(t, markup, eval[string](b, "document.querySelector(a[0]).value", "[name="+filter+"]"))
	}
	b.click("a", "Clear filters")
	showsRange(122, 73)

	b.press("g55" + enter)
	showsRange(55, 6)
	b.see(".detail", `"n": 54`)
	binary, err := c.Fetch(t.Context(), 0, []waltz.ID{120})
	require.NoError(t, err)
	b.fill("jump", binary[0].Time.Format("2006-01-02 15:04:05.000000"))
	b.see(".detail h2", "Transaction 120")
	b.fill("jump", "24h")
	showsRange(0, 0)
	b.fill("jump", "soon")
	b.until(`document.querySelector("[name=jump]").validationMessage.includes("Type an ID")`)

	b.press(escape + "?")
	b.see("dialog", "Follow the log")
	b.look("keys")
	b.press(escape)
	const background = "getComputedStyle(document.body).backgroundColor"
	light := eval[string](b, background)
	b.press("t")
	b.open("/log")
	b.until(background+" !== a[0]", light)
	b.press("t")

	b.expect = []string{"status of 404", "status of 400"}
	b.open("/log?partition=3")
	b.see(".failure", "partition")
	b.open("/log?lock=" + url.QueryEscape("<b>no colon"))
	b.see(".failure", "<b>no colon")
	b.open("/log?id=999")
	b.see(".detail .failure", "999")
	b.look("log-missing")
}

func TestBrowserLongSearch(t *testing.T) {
	t.Parallel()
	dev := startDev(t, 2, "--http-listen", "127.0.0.1:0")
	fillLog(t, dial(t, dev.Address), 1, 250_000)

	// The proxy holds all calls of a search but the first, until it is released.
	target, err := url.Parse(dev.URL)
	require.NoError(t, err)
	released, held, ended := make(chan struct{}), make(chan struct{}, 10), make(chan struct{}, 1)
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if q := r.URL.Query(); q.Has("lock") && q.Has("to") {
			held <- struct{}{}
			select {
			case <-released:
			case <-r.Context().Done():
				ended <- struct{}{}
				return
			}
		}
		httputil.NewSingleHostReverseProxy(target).ServeHTTP(w, r)
	}))
	t.Cleanup(proxy.Close)
	b := newBrowser(t, proxy.URL)
	b.open("/log")
	b.fill("lock", "account:7")
	b.see(".empty", "No transaction matches")
	b.look("log-no-match")
	b.click(".empty a", "Search all partitions")
	b.see(".progress", "Searching: 100,000 of 250,000, 1 match")
	b.look("log-search")
	<-held
	b.click(".progress button", "Stop")
	b.see(".progress", "Stopped: 100,000")
	<-ended
	close(released)
	b.click(".progress button", "Go on")
	b.see(".progress", "3 matches on this page. 250,000 transactions searched.")
	b.click("td.preview", `{"n":100007}`)
	b.see(".detail h2", "Transaction 100007")
	b.call("/refresh", object{}, nil)
	b.see(".detail pre", "100007")
	b.see("tr.selected", "1 / 100007")
}

func TestBrowserViews(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	db, reports := "sqlite://"+filepath.Join(dir, "shop.db"), "sqlite://"+filepath.Join(dir, "reports.db")
	file := writeSink(t, dir, reports, 1, "dead_letter")
	dev := startDev(t, 2, "--http-listen", "127.0.0.1:0", "--db", db, "--sink", file)
	c, b := dial(t, dev.Address), newBrowser(t, dev.URL)
	// The page asks on while a database is being made, or the sink's file names a version that is not built yet. That is an error, from which it must recover.
	b.expect = []string{"/console/views/0 - Failed to load", "/console/views/1"}
	b.open("/views")
	b.see(".advice", "The file does not exist yet")
	b.see(".advice", "Version 1 of sink sales is not built yet")
	b.look("views-new")

	s := openShop(t, service.Options{Log: dev.Address, Database: sqlite.At(db)}, false)
	for i, item := range []string{"tea", "coffee", "cocoa", "tea", markup, "tea"} {
		s.order(t, int64(i), item)
	}
	b.see(".view", "100% of 6 transactions")
	b.see(".view .badge", "up to date")
	spoil(t, c)
	require.NoError(t, runSink(t, file, c))
	b.see(".view .badge", "incomplete")
	b.see(".reports td", markup)
	b.click(".tabs a", "items")
	b.see(".reports th", "items")
	b.click(".tabs a", "sold")

	// A second version of the sink is built, and then falls behind.
	require.NoError(t, runSink(t, writeSink(t, dir, reports, 2, "dead_letter"), c))
	fillLog(t, c, 1, 3)
	b.see(".view:has(.building)", "70% of 10 transactions")
	b.see(".reports th", "orders")
	b.click(".letters a", "shop v1")
	b.see(".letters pre", "Quantity")
	b.see(".letters .hint", markup)
	b.look("views")

	b.call("/refresh", object{}, nil)
	discard := b.text(".letters code", "dead discard")
	b.click(".letters a", "Show it in the log")
	b.see(".detail pre", "onerror")
	b.call("/back", object{}, nil)
	sh(t, "WHY='typed by hand'; "+discard)
	b.see(".source:first-child .view .badge", "up to date")
	b.seeNo(".source:first-child .letters")
	sh(t, b.text(".view code", "sink promote")+" --allow-incomplete")
	b.see(".view:has(.active)", "version 2")
	sh(t, b.text(".view code", "sink drop"))
	b.seeNo(".chip.retired")

	b.expect = append(b.expect, "status of 503")
	b.base = startGateway(t, dev.Address, "--db", "postgres://app:Tr0ub4dor@"+dbtest.FreeAddress(t)+"/app", "--db", db).URL
	b.open("/views")
	b.see(".failure", "refused")
	b.see(".view", "shop")
	require.NotContains(t, eval[string](b, "document.documentElement.outerHTML"), "Tr0ub4dor")
	b.look("views-failure")
}

func TestBrowserReactions(t *testing.T) {
	t.Parallel()
	db := "sqlite://" + filepath.Join(t.TempDir(), "shop.db")
	dev := startDev(t, 1, "--http-listen", "127.0.0.1:0", "--db", db)
	s := openShop(t, service.Options{Log: dev.Address, Database: sqlite.At(db), Version: 2}, true)
	s.order(t, 1, markup)
	s.order(t, 2, markup)
	b := newBrowser(t, dev.URL)
	b.open("/views")
	b.see(".view", "in the file shop_v2.db")
	b.see(".tasks li + li", "the carrier refuses "+markup)
	b.click(".tasks a", "shop v2")
	b.see(".tasks code", "--all")
	b.look("views-reactions")
	sh(t, b.text(".tasks code", "reaction discard"))
	b.seeNo(".tasks li + li")
	b.click(".tasks a", "shop v2")
	s.stop()
	sh(t, b.text(".tasks code", "reaction retry")+" --wait 0")

	// The request is in the log, and no instance runs.
	b.see(".view .badge", "not moving")
	b.see(".view .advice", "Is its process running?")
}
