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
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/internal/lab/torture/localcluster"
	"github.com/waltz-log/waltz/internal/servicestate/contract"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/webdriver"
	"github.com/waltz-log/waltz/waltz"
)

func TestBrowserOverview(t *testing.T) {
	t.Parallel()
	cluster := startCluster(t, 14)
	gateway := startGateway(t, cluster.Address)
	b := webdriver.Start(t, gateway.URL)
	b.Open("/")
	b.See(".verdict h2", "All is well")
	b.See(".pair", "server-2")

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
		b.Until(`parseFloat(document.querySelector(a[0] + " b").textContent) > 0 && document.querySelector(a[0] + " .line").getAttribute("d").includes("L")`, fmt.Sprintf("[data-chart=%q]", chart))
	}
	b.Look("overview")

	killed := cluster.Storages[1]
	_, err := killed.Kill(t.Context())
	require.NoError(t, err)
	b.See(".verdict h2", "Degraded")
	b.See(".advice.warn", "start it again")
	b.See(`.advice a[href$="/log-degraded.md"]`, "Runbook")
	b.See(".risks", "risks for production")
	b.See(".badge.bad", "no answer")
	b.See(".chip.bad", killed.Name)
	b.Press("]")
	b.See("footer", "12 to 13 of 14")
	b.Press("jj" + webdriver.Enter)
	b.See(".replicas h3", "Partition 13")
	b.See(".replicas .advice", killed.Name)
	b.Look("overview-degraded")
	b.Open("/?partition=13")
	b.See(".replicas .advice", killed.Name)
	b.Press(webdriver.Escape)
	b.SeeNo(".replicas")

	drain, _, _ := strings.Cut(b.Text(".command code", "storage drain"), " && ")
	require.NoError(t, killed.Start())
	b.See(".verdict h2", "All is well")
	sh(t, drain)
	b.See(".badge", "draining")

	// The gateway goes on with the other server.
	_, err = cluster.Servers[0].Kill(t.Context())
	require.NoError(t, err)
	b.See(".advice.warn", "Server server-1")
	b.See(".verdict h2", "Degraded")

	for _, storage := range cluster.Storages[1:] {
		_, err = storage.Kill(t.Context())
		require.NoError(t, err)
	}
	b.See(".verdict h2", "Unavailable")
	b.See(".advice", "more findings about partitions")
	b.Look("overview-unavailable")

	b.Expect = []string{"ERR_CONNECTION", "ERR_EMPTY_RESPONSE", "ERR_SOCKET_NOT_CONNECTED"}
	gateway.Kill()
	b.See(".failure", "The gateway does not answer")
	b.See(".verdict h2", "Not known")
	b.Look("overview-gone")
}

func TestBrowserWithoutTheRoleAdmin(t *testing.T) {
	t.Parallel()
	certs := t.TempDir()
	sh(t, "waltz certs --dir "+certs)
	dev := startDev(t, 2, append(localcluster.TLSFlags(certs, "server"), "--policy", filepath.Join(certs, "policy.yaml"))...)
	b := webdriver.Start(t, startGateway(t, dev.Address, append(localcluster.TLSFlags(certs, "reader"), "--http-trust-loopback")...).URL)
	b.Open("/")
	b.See(".verdict h2", "Not everything could be checked")
	b.See(".advice", "lacks the role admin")
	b.See(`[data-chart="Conflicts"]`, "Needs the role admin")
	b.See(`[data-chart="Appends"] b`, "0")
	b.Look("overview-reader")
}

func TestBrowserLog(t *testing.T) {
	t.Parallel()
	dev := startDev(t, 3, "--http-listen", "127.0.0.1:0")
	c, b := dial(t, dev.Address), webdriver.Start(t, dev.URL)
	b.Open("/")
	b.See(".verdict", "one process")
	b.Look("overview-dev")
	b.Press("3")
	b.See(".empty", "No databases or sink files")
	b.Look("views-empty")
	b.Press("2")
	b.See(".empty", "No transactions yet")
	b.Look("log-empty")

	b.Press("f")
	b.See(".follow", "Following")
	sh(t, b.Text(".empty code", "curl"))
	b.See("tbody", "greeted")
	fillLog(t, c, 0, 119)
	b.See("tbody tr:first-child", `{"n":118}`)
	const ids = `[...document.querySelectorAll("td.id")].map((e) => e.textContent)`
	showsRange := func(first, last int) {
		t.Helper()
		b.Until(ids+`.join() === Array.from({length: a[0] - a[1] + 1}, (_, i) => a[0] - i).join()`, first, last)
	}
	showsRange(119, 70)
	b.Press("]")
	showsRange(69, 20)
	b.Press("]")
	showsRange(19, 0)
	b.Press("[")
	showsRange(69, 20)
	b.Call("/back", webdriver.Object{}, nil)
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
	b.Click(".pager a", "Newest")
	showsRange(122, 73)
	b.Look("log")
	b.Press("j" + webdriver.Enter)
	b.See(".detail pre", "[\n    18446744073709551615,\n    1.10,\n    {},\n    null\n  ],")
	b.Look("log-detail")
	b.Press("j")
	b.See(".detail pre", markup+`\u202e`)
	b.Press("j")
	b.See(".detail pre", "0000  00 ff 3c 62")
	b.Look("log-binary")
	b.Press(webdriver.Escape)
	b.SeeNo(".detail")

	for i, filter := range []string{"kind", "key"} {
		b.Open("/log?id=122")
		b.Click(fmt.Sprintf(".detail dl > :nth-child(%d) a", 3+i), markup)
		showsRange(122, 122)
		require.Equal(t, markup, webdriver.Eval[string](b, "document.querySelector(a[0]).value", "[name="+filter+"]"))
	}
	b.Click("a", "Clear filters")
	showsRange(122, 73)

	b.Press("g55" + webdriver.Enter)
	showsRange(55, 6)
	b.See(".detail", `"n": 54`)
	binary, err := c.Fetch(t.Context(), 0, []waltz.ID{120})
	require.NoError(t, err)
	b.Fill("jump", binary[0].Time.Format("2006-01-02 15:04:05.000000"))
	b.See(".detail h2", "Transaction 120")
	b.Fill("jump", "24h")
	showsRange(0, 0)
	b.Fill("jump", "soon")
	b.Until(`document.querySelector("[name=jump]").validationMessage.includes("Type an ID")`)

	b.Press(webdriver.Escape + "?")
	b.See("dialog", "Follow the log")
	b.Look("keys")
	b.Press(webdriver.Escape)
	const background = "getComputedStyle(document.body).backgroundColor"
	light := webdriver.Eval[string](b, background)
	b.Press("t")
	b.Open("/log")
	b.Until(background+" !== a[0]", light)
	b.Press("t")

	b.Expect = []string{"status of 404", "status of 400"}
	b.Open("/log?partition=3")
	b.See(".failure", "partition")
	b.Open("/log?lock=" + url.QueryEscape("<b>no colon"))
	b.See(".failure", "<b>no colon")
	b.Open("/log?id=999")
	b.See(".detail .failure", "999")
	b.Look("log-missing")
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
	b := webdriver.Start(t, proxy.URL)
	b.Open("/log")
	b.Fill("lock", "account:7")
	b.See(".empty", "No transaction matches")
	b.Look("log-no-match")
	b.Click(".empty a", "Search all partitions")
	b.See(".progress", "Searching: 100,000 of 250,000, 1 match")
	b.Look("log-search")
	<-held
	b.Click(".progress button", "Stop")
	b.See(".progress", "Stopped: 100,000")
	<-ended
	close(released)
	b.Click(".progress button", "Go on")
	b.See(".progress", "3 matches on this page. 250,000 transactions searched.")
	b.Click("td.preview", `{"n":100007}`)
	b.See(".detail h2", "Transaction 100007")
	b.Call("/refresh", webdriver.Object{}, nil)
	b.See(".detail pre", "100007")
	b.See("tr.selected", "1 / 100007")
}

func TestBrowserViews(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	db, reports := "sqlite://"+filepath.Join(dir, "shop.db"), "sqlite://"+filepath.Join(dir, "reports.db")
	file := writeSink(t, dir, reports, 1, "dead_letter")
	dev := startDev(t, 2, "--http-listen", "127.0.0.1:0", "--db", db, "--sink", file)
	c, b := dial(t, dev.Address), webdriver.Start(t, dev.URL)
	// The page asks on while a database is being made, or the sink's file names a version that is not built yet. That is an error, from which it must recover.
	b.Expect = []string{"/console/views/0 - Failed to load", "/console/views/1"}
	b.Open("/views")
	b.See(".advice", "The file does not exist yet")
	b.See(".advice", "Version 1 of sink sales is not built yet")
	b.Look("views-new")

	s := openShop(t, service.Options{Log: dev.Address, Database: sqlite.At(db)}, false)
	for i, item := range []string{"tea", "coffee", "cocoa", "tea", markup, "tea"} {
		s.order(t, int64(i), item)
	}
	b.See(".view", "100% of 6 transactions")
	b.See(".view .badge", "up to date")
	spoil(t, c)
	require.NoError(t, runSink(t, file, c))
	b.See(".view .badge", "incomplete")
	b.See("#alerts .bad", "2 problems")
	b.See(".reports td", markup)
	b.Click(".tabs a", "items")
	b.See(".reports th", "items")
	b.Click(".tabs a", "sold")

	// A second version of the sink is built, and then falls behind.
	require.NoError(t, runSink(t, writeSink(t, dir, reports, 2, "dead_letter"), c))
	fillLog(t, c, 1, 3)
	b.See(".view:has(.building)", "70% of 10 transactions")
	b.See(".reports th", "orders")
	b.Click(".letters a", "shop v1")
	b.See(".letters pre", "Quantity")
	b.See(".letters .hint", markup)
	b.Look("views")
	b.Press("1")
	b.See(".verdict h2", "Something is broken")
	b.See(".verdict .advice", "Sink sales, version 1")
	b.Look("overview-views")
	b.Call("/back", webdriver.Object{}, nil)

	b.Call("/refresh", webdriver.Object{}, nil)
	discard := b.Text(".letters code", "dead discard")
	b.Click(".letters a", "Show it in the log")
	b.See(".detail pre", "onerror")
	b.Call("/back", webdriver.Object{}, nil)
	sh(t, "WHY='typed by hand'; "+discard)
	b.See(".source:first-child .view .badge", "up to date")
	b.SeeNo(".source:first-child .letters")
	sh(t, b.Text(".view code", "sink promote")+" --allow-incomplete")
	b.See(".view:has(.active)", "version 2")
	sh(t, b.Text(".view code", "sink drop"))
	b.SeeNo(".chip.retired")

	// One service waits for another, which lacks a field.
	_, err := contract.Update(t.Context(), c, func(all *contract.Catalog) error {
		for name, fields := range map[string][]contract.Field{"ledger": {{Path: "Fee"}}, markup: nil} {
			all.SignOn(&contract.Build{
				Service: name, ID: "5f1c", Served: true, Tables: []*contract.Table{{Lock: "accounts", Columns: "key (id int64)"}},
				Kinds: []*contract.Kind{{Name: "paid", Header: 1, Fields: fields, Changes: []string{"accounts"}}},
			}, "instance", time.Now())
		}
		all.Claim("ledger", []contract.Use{{Kind: 1, Field: "Fee"}})
		return nil
	})
	require.NoError(t, err)
	b.See(".services h2", markup)
	b.See(".services dd", "paid (accounts)")
	b.See(".services .advice.warn", "lacks the field Fee")
	b.Look("views-services")

	b.Expect = append(b.Expect, "status of 503")
	b.Base = startGateway(t, dev.Address, "--db", "postgres://app:Tr0ub4dor@"+dbtest.FreeAddress(t)+"/app", "--db", db).URL
	b.Open("/views")
	b.See(".failure", "refused")
	b.See(".view", "shop")
	require.NotContains(t, webdriver.Eval[string](b, "document.documentElement.outerHTML"), "Tr0ub4dor")
	b.Look("views-failure")

	// This gateway has started after the browser, so it stops first. The page must not ask it any more.
	b.Call("/url", webdriver.Object{"url": "about:blank"}, nil)
}

func TestBrowserReactions(t *testing.T) {
	t.Parallel()
	db := "sqlite://" + filepath.Join(t.TempDir(), "shop.db")
	dev := startDev(t, 1, "--http-listen", "127.0.0.1:0", "--db", db)
	s := openShop(t, service.Options{Log: dev.Address, Database: sqlite.At(db), Version: 2}, true)
	s.order(t, 0, "tea")

	// The console is below a path of a proxy, which can be switched to 502.
	target, err := url.Parse(dev.URL)
	require.NoError(t, err)
	var down atomic.Bool
	proxy := httptest.NewServer(http.StripPrefix("/ops/waltz", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if down.Load() {
			http.Error(w, "<html>Bad Gateway</html>", http.StatusBadGateway)
			return
		}
		httputil.NewSingleHostReverseProxy(target).ServeHTTP(w, r)
	})))
	t.Cleanup(proxy.Close)
	b := webdriver.Start(t, proxy.URL+"/ops/waltz")
	b.Open("/")
	b.See(".verdict h2", "All is well")
	b.See(`[data-part="reactions"]`, "2 reactions: 0\u00a0open")
	b.See(`[data-part="capture"]`, "not given")
	b.SeeNo(".alerts")
	b.Look("overview-well")

	s.order(t, 1, "unpaid")
	b.See(".verdict h2", "Something needs attention")
	b.See(".advice.warn", "the payment provider does not answer")
	require.Contains(t, sh(t, b.Text(".advice code", "reaction list")), "the payment provider does not answer")
	s.order(t, 2, markup)
	s.order(t, 3, markup)
	b.See("#alerts .bad", "2 problems")
	b.See(".advice.bad", "2 dead-lettered tasks")
	b.Look("overview-reactions")

	b.Click(".top nav a", "Views")
	b.See(".top nav [aria-current]", "Views")
	b.See(".view", "in the file shop_v2.db")
	b.See(".reactions tbody tr:first-child", "shop / chargefailing1 open1 failing0 deadthe payment provider does not answer")
	b.Click(".reactions a", "shop / ship")
	b.See(".tasks li + li", "the carrier refuses "+markup)
	b.See(".reaction code", "--all")
	b.Click(".tasks a", "0 / ")
	b.Look("views-reactions")
	sh(t, b.Text(".tasks code", "reaction discard"))
	b.SeeNo(".tasks li + li")

	b.Press("2f")
	b.See(".follow", "Following")
	b.See("td.kind", "ordered")
	require.NotContains(t, b.Text("tbody", "ordered"), "waltz.")
	b.Expect = []string{"status of 502"}
	down.Store(true)
	b.See(".follow", "Retrying")
	b.Look("log-reconnecting")
	s.order(t, 4, "after the outage")
	down.Store(false)
	b.See("tbody tr:first-child", "after the outage")
	b.See(".follow", "Following")
	b.Click("a", "Show Waltz's own kinds")
	b.See("td.kind", "waltz.reaction")
	b.Look("log-own")

	b.Open("/views?reaction=0.shop.ship")
	b.Click(".tasks a", "0 / ")
	s.stop()
	sh(t, b.Text(".tasks code", "reaction retry")+" --wait 0")

	// The request is in the log, and no instance runs.
	b.See(".view .badge", "not moving")
	b.See(".view .advice", "Is its process running?")
}
