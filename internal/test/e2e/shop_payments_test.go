package e2e

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/testrun"
)

// paymentProvider is examples/shop/provider.
type paymentProvider struct{ *instance }

// providerCall is its record of a request.
type providerCall struct {
	Action, Key, Order, Trouble string
	Cents                       int64
	Booked                      bool
}

func startProvider(t testing.TB, args ...string) paymentProvider {
	p := paymentProvider{example(t, "shop/provider", args...)}
	p.launch()
	eventually(t, "the provider serves", func() bool { return callHTTP(t.Context(), "GET", p.url+"/records", "", "").status == http.StatusOK })
	return p
}

func (p paymentProvider) calls() (all []providerCall) {
	got := callHTTP(p.t.Context(), "GET", p.url+"/records", "", "")
	require.Equal(p.t, http.StatusOK, got.status, got.text)
	for line := range strings.Lines(got.text) {
		var c providerCall
		require.NoError(p.t, json.Unmarshal([]byte(line), &c))
		all = append(all, c)
	}
	return all
}

// paced calls request with the next numbers, about 100 times a second, until stop is called.
func paced(t testing.TB, numbers *atomic.Int64, request func(n int64)) (stop func()) {
	var callers sync.WaitGroup
	tick, stopped := time.NewTicker(10*time.Millisecond), make(chan struct{})
	for range 8 {
		callers.Go(func() {
			for {
				select {
				case <-stopped:
					return
				case <-tick.C:
					request(numbers.Add(1))
				}
			}
		})
	}
	stop = sync.OnceFunc(func() { close(stopped); callers.Wait(); tick.Stop() })
	t.Cleanup(stop)
	return stop
}

// shopDay is the time of one provider, and of two instances of the orders service.
type shopDay struct {
	*shopRun
	books    *shopBooks
	provider paymentProvider
	before   int // number of the orders of earlier days
}

func (d *shopDay) today() []*shopOrder { return d.books.orders[d.before:] }

// goesOn waits until there are more orders, and until the charges for all so far have an outcome.
func (d *shopDay) goesOn() {
	d.books.read()
	want := len(d.today()) + 10
	d.books.until("charges go on", func() bool {
		return len(d.today()) >= want && !slices.ContainsFunc(d.today()[:want], func(o *shopOrder) bool { return !o.ended["charge"] })
	})
}

// unanswered returns the calls that have moved money, and for which the log has no outcome.
func (d *shopDay) unanswered() []providerCall {
	calls := d.provider.calls()
	d.books.read()
	return slices.DeleteFunc(calls, func(c providerCall) bool {
		return c.Trouble != "slow" || !c.Booked || d.books.named[c.Order].ended[c.Action]
	})
}

// paths counts what has happened to the orders and to the calls.
func (d *shopDay) paths() map[string]int {
	all := map[string]int{}
	for _, c := range d.provider.calls() {
		if c.Trouble != "" && (c.Booked || c.Trouble != "failed after") {
			all[c.Trouble]++
		}
	}
	for _, o := range d.today() {
		switch {
		case !o.settled():
		case o.has["refunded"]:
			all["refunded"]++
		case o.has["released"]:
			all["released unpaid"]++
		default:
			all["kept"]++
		}
	}
	return all
}

func (d *shopDay) takes(paths ...string) {
	d.books.until(fmt.Sprintf("all of %q have happened", paths), func() bool {
		taken := d.paths()
		return !slices.ContainsFunc(paths, func(path string) bool { return taken[path] == 0 })
	})
}

// close waits for all reactions, and holds the provider's records against the log and the databases. It returns the records.
func (d *shopDay) close() []providerCall {
	d.books.until("all orders are settled", func() bool {
		return !slices.ContainsFunc(d.today(), func(o *shopOrder) bool { return !o.settled() })
	})
	d.checkStock(d.books)
	type state struct{ Charged, Released, Refunded bool }
	for n, o := range d.today() {
		var got state
		d.get(d.orders[n%2], &got, "/items/%d/orders/%d", o.Item, o.Order)
		require.Equal(d, state{o.has["charged"], o.has["released"], o.has["refunded"]}, got, o.name())
	}
	terminate(d, d.orders...)

	calls, booked, keys := d.provider.calls(), map[string][]string{}, map[string]string{}
	for _, c := range calls {
		require.True(d, slices.Contains(d.today(), d.books.named[c.Order]), "a call for an order of the past: %+v", c)
		if key, repeat := keys[c.Action+c.Order]; repeat {
			require.Equal(d, key, c.Key, "%+v", c)
		}
		if keys[c.Action+c.Order] = c.Key; c.Booked {
			booked[c.Order] = append(booked[c.Order], fmt.Sprint(c.Action, " ", c.Cents))
		}
	}
	for _, o := range d.today() {
		want := []string{fmt.Sprint("charge ", 500*o.Pieces)}
		if o.Pieces > 10 { // the provider refuses so much
			require.True(d, o.has["released"], "order %s is kept unpaid", o.name())
			want = nil
		} else if o.has["released"] {
			want = append(want, fmt.Sprint("refund ", 500*o.Pieces))
		}
		require.Equal(d, want, booked[o.name()], "order %s, with %v", o.name(), o.has)
	}
	d.Logf("%d orders, %d calls for %d effects: %v", len(d.today()), len(calls), len(keys), d.paths())
	return calls
}

// failOver kills the server that owns partition 0.
func (d *shopDay) failOver(log *severalServers) {
	owner := log.killOwner(d.ctx)
	d.books.read()
	before := len(d.books.orders)
	d.books.until("partition 0 has a charge with its next owner", func() bool {
		return slices.ContainsFunc(d.books.orders[before:], func(o *shopOrder) bool { return o.partition == 0 && o.has["charged"] })
	})
	log.restart(owner)
}

// rebuild kills both instances, and starts them with empty databases. It does so until that has happened while timers were open, and
// while money had moved that the log knew nothing of. The check that it returns fails if an effect was repeated after its outcome.
func (d *shopDay) rebuild(empty func() [2]string) (check func([]providerCall)) {
	endedAt := map[string]int{} // by effect: the number of calls at the first kill after its outcome
	for hit, kills := false, 0; !hit; kills++ {
		require.Less(d, kills, 20, "no call that was cut off is made again")
		d.books.until("a slow call is under way", func() bool { return len(d.unanswered()) > 0 })
		for _, i := range d.orders {
			i.process.kill()
		}
		cut := d.unanswered()
		timers := slices.ContainsFunc(d.today(), func(o *shopOrder) bool { return !o.ended["release"] })
		before := len(d.provider.calls())
		for _, o := range d.today() {
			for reaction := range o.ended {
				endedAt[reaction+o.name()] = cmp.Or(endedAt[reaction+o.name()], before)
			}
		}
		d.open(empty())
		d.goesOn()
		hit = timers && slices.ContainsFunc(d.provider.calls()[before:], func(c providerCall) bool {
			return slices.ContainsFunc(cut, func(first providerCall) bool { return first.Action == c.Action && first.Order == c.Order })
		})
	}
	return func(calls []providerCall) {
		for n, c := range calls {
			at, ended := endedAt[c.Action+c.Order]
			require.False(d, ended && n >= at, "called again after the rebuild: %+v", c)
		}
	}
}

// open starts the instances of the orders service, each with its database.
func (d *shopDay) open(databases [2]string) {
	for n, i := range d.orders {
		i.argv[len(i.argv)-1] = databases[n]
		i.launch()
	}
}

// TestShopPayments runs the shop on a cluster, and judges its reactions by the provider's records. Each order is charged once and
// kept, or it is released and any charge is refunded. All databases use one log in turn, so each begins with the history of those before.
func TestShopPayments(t *testing.T) {
	testrun.Long(t)
	log := startServers(t, 2)
	ctx, cancel := context.WithTimeout(t.Context(), 10*patience())
	defer cancel()
	defer http.DefaultClient.CloseIdleConnections()
	books, committed := newShopBooks(t, log.url()), map[place]shopRequest{}
	warehouse := twoOf(t, "shop/warehouse", "-log", log.url(), "-db", servers.MariaDB(t).NewDatabase(t))
	var numbers atomic.Int64
	day := func(name string, databases [2]string, fail, lease string, run func(d *shopDay, stop func())) {
		ok := t.Run(name, func(t *testing.T) {
			books.t, log.t = t, t
			d := &shopDay{books: books, before: len(books.orders), provider: startProvider(t, "-fail", fail, "-slow", "0.1", "-delay", "1200ms")}
			d.shopRun = &shopRun{TB: t, ctx: ctx, warehouse: warehouse, piecesMax: 12, committed: committed}
			for range 2 {
				d.orders = append(d.orders, example(t, "shop/orders", "-log", log.url(), "-provider", d.provider.url, "-hold", "1s", "-lease", lease, "-db", ""))
			}
			d.open(databases)
			run(d, paced(t, &numbers, d.request))
		})
		require.True(t, ok, "the next day would begin with this one's mistakes")
	}

	folder := filepath.Join(t.TempDir(), "orders")
	shared := func(url string) [2]string { return [2]string{url, url} }
	empty := map[string]func() [2]string{
		"PostgreSQL": func() [2]string { return shared(servers.PostgreSQL(t).NewDatabase(t)) },
		"MariaDB":    func() [2]string { return shared(servers.MariaDB(t).NewDatabase(t)) },
		"SQLite": func() [2]string {
			require.NoError(t, os.RemoveAll(folder))
			return [2]string{"sqlite://" + folder + "/a.db", "sqlite://" + folder + "/b.db"}
		},
	}
	// With this lease, a slow machine causes no takeover.
	day("no_fault", empty["PostgreSQL"](), "0", "1h", calmDay)
	for _, system := range []string{"SQLite", "PostgreSQL", "MariaDB"} {
		day(system, empty[system](), "0.2", "500ms", func(d *shopDay, stop func()) {
			for _, i := range d.orders { // after the first kill, the other one has all the work, so the second needs a takeover
				d.goesOn()
				i.process.kill()
				d.goesOn()
				i.launch()
			}
			d.failOver(log)
			check := d.rebuild(empty[system])
			d.takes("kept", "released unpaid", "refunded", "failed before", "failed after", "slow")
			stop()
			check(d.close())
		})
	}
	books.t, log.t = t, t
	terminate(t, warehouse...)
}

// calmDay has no fault, so each effect is called once.
func calmDay(d *shopDay, stop func()) {
	d.takes("kept", "released unpaid", "refunded")
	stop()
	called := map[string]bool{}
	for _, c := range d.close() {
		require.False(d, called[c.Key], "called twice: %+v", c)
		called[c.Key] = true
	}
}
