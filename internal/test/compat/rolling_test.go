//go:build compat

package compat

import (
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/lab/torture/localcluster"
)

// The last release runs beside the checkout, is replaced by it, and then replaces it again.
func TestRollingUpgrade(t *testing.T) {
	for name, s := range map[string]struct {
		systems []string
		test    func(*fixture)
	}{
		"cluster":   {onClusters, rollCluster},
		"contexts":  {[]string{"postgresql", "mariadb"}, rollContexts},
		"ledger":    {onPostgreSQL, rollLedgers},
		"pglog":     {onPostgreSQL, rollPostgreSQLLog},
		"locks-max": {onPostgreSQL, rollLimitOfLocks},
		"reactions": {onDatabases, rollReactions},
		"sinks":     {onDatabases, rollSinkVersions},
		"personal":  {onPostgreSQL, rollPersonalData},
	} {
		for _, system := range s.systems {
			t.Run(name+"/"+system, func(t *testing.T) {
				t.Parallel()
				s.test(newFixture(t, system, last))
			})
		}
	}

	// The last release continues on what the checkout has stored.
	for _, name := range slices.Sorted(maps.Keys(scenarios)) {
		if last.hasFixture(name) {
			t.Run("rollback/"+name, func(t *testing.T) {
				t.Parallel()
				system := scenarios[name].systems[0]
				if name == "cluster" { // only ZooKeeper has preferred servers
					system = "zookeeper"
				}
				handOver(t, name, system, last)
			})
		}
	}
}

// One process after the other is upgraded and then rolled back, under load from clients of both releases. They end with
// an error if a call fails, or if the feed does not have each of their appends exactly once.
func rollCluster(f *fixture) {
	const progress = "100 more appends"
	t := f.t
	c := f.planCluster(3)
	c.start()

	load := deploy(t, "client", f.log, "")
	clients := []*daemon{start(t, "env", load.envArgs(last)...), start(t, "env", load.envArgs(checkout)...)}
	awaitProgress := func() {
		for _, client := range clients {
			client.says(t, progress, client.said(progress)+2)
		}
	}
	replace := func(r release, order []*localcluster.Process) {
		f.runs = r
		for _, p := range order {
			program := r.waltz(t)
			require.NoError(t, c.Restart(patient(t), p.Name, program))
			c.awaitHealth()
			awaitProgress()
		}
	}

	awaitProgress()
	replace(checkout, slices.Concat(c.Storages, c.Servers))
	replace(last, slices.Concat(c.Servers, c.Storages))

	for _, client := range clients {
		client.stop(t)
	}
	c.awaitAgreement()
}

// Both releases serve one log in PostgreSQL, and decide side by side. Then the checkout fences the last release, and
// finishes its open effect. After the fence is moved back, the last release does the same for the checkout.
func rollPostgreSQLLog(f *fixture) {
	t := f.t
	db := newDatabase(t, f.system)
	hall := newHall(f, db, "&listen=auto&advertise=127.0.0.1")
	earlierProvider := newProvider(t, map[string]int{"first": http.StatusServiceUnavailable})
	laterProvider := newProvider(t, map[string]int{"second": http.StatusServiceUnavailable})
	const counts = "SELECT charges, count(*) FROM orders GROUP BY charges"

	earlier := hall.with(earlierProvider.variable).serve(last)
	beside := hall.with(earlierProvider.variable).serve(checkout)
	beside.says(t, "connected to an instance directly", 1)
	raceForOrders(t, "A", earlier, beside)
	beside.stop(t)
	awaitRows(t, earlier.daemon, db, counts, "1|10")

	first := earlier.order("first")
	key := earlierProvider.keyOf(earlier, "first")
	later := hall.with(laterProvider.variable, "FENCE=1").serve(checkout)
	requireFenced(t, earlier)
	require.Equal(t, first, later.order("first"))
	require.Equal(t, key, laterProvider.keyOf(later, "first"))

	second := later.order("second")
	key = laterProvider.keyOf(later, "second")
	awaitRows(t, later.daemon, db, counts, "0|1", "1|11")
	earlier.Kill() // unless it has stopped at the checkout's first transaction

	run(t, checkout.waltz(t), "service", "fence", "hall", "--back", "--log", db, "--db", db)
	requireFenced(t, later)
	earlier = hall.with(earlierProvider.variable).serve(last)
	require.Equal(t, second, earlier.order("second"))
	require.Equal(t, key, earlierProvider.keyOf(earlier, "second"))
	awaitRows(t, earlier.daemon, db, counts, "1|12")
	hall.run(last, "verify")
}

// Each release obeys the limit of locks that an instance of the other has stored in a log in PostgreSQL.
func rollLimitOfLocks(f *fixture) {
	for _, turn := range [][2]release{{last, checkout}, {checkout, last}} {
		db := newDatabase(f.t, f.system)
		newHall(f, db, "&locks-max=20").with(newProvider(f.t, nil).variable).serve(turn[0]).stop(f.t)

		args := []string{"log", "append", "--log", db, "--partition", "0"}
		for n := range 21 {
			args = append(args, "--write", fmt.Sprint("account:", n))
		}
		f.runs = turn[1]
		f.refuses("the log takes 20", append(args, "too many")...)
	}
}

// raceForOrders asks two instances at once for each of ten orders. Exactly one must take it.
func raceForOrders(t *testing.T, prefix string, one, other *instance) {
	t.Helper()
	for n := range 10 {
		order := fmt.Sprintf(`{"Order":"%s%d"}`, prefix, n)
		statuses := make([]int, 2)
		errs := make([]error, 2)

		var callers sync.WaitGroup
		for i, at := range []*instance{one, other} {
			callers.Go(func() {
				statuses[i], _, errs[i] = request(patient(t), "POST", "http://"+at.address+"/orders", "", order)
			})
		}
		callers.Wait()

		require.NoError(t, errors.Join(errs...))
		require.ElementsMatch(t, []int{http.StatusOK, http.StatusConflict}, statuses, order)
	}
}

// requireFenced checks that an instance refuses an order, or has stopped by itself because of the fence.
func requireFenced(t *testing.T, i *instance) {
	t.Helper()
	status, answer, err := request(patient(t), "POST", "http://"+i.address+"/orders", "", `{"Order":"fenced"}`)
	if err == nil {
		require.Equal(t, http.StatusServiceUnavailable, status, answer)
		return
	}

	require.Error(t, i.Wait(patient(t)))
	require.Positive(t, i.said("committed under fence"))
}

// Each release is killed beside the other one, with an effect that it retries. Every task has one key and one outcome.
func rollReactions(f *fixture) {
	t := f.t
	f.serveLog()
	db := newDatabase(t, f.system)
	failing := newProvider(t, map[string]int{last.name: http.StatusServiceUnavailable})
	failingLater := newProvider(t, map[string]int{checkout.name: http.StatusServiceUnavailable})
	providers := map[string]*provider{last.name: failing, checkout.name: failingLater}
	serve := func(r release) *instance {
		return deploy(t, "shop", f.log, db).with(impatient, providers[r.name].variable).serve(r)
	}

	leaving := serve(last)
	for round, turn := range [][2]release{{last, checkout}, {checkout, last}} {
		from, to := turn[0], turn[1]
		leaving.order(from.name)
		key := providers[from.name].keyOf(leaving, from.name)

		coming := serve(to)
		raceForOrders(t, to.name, leaving, coming)
		leaving.Kill()

		require.Equal(t, key, providers[to.name].keyOf(coming, from.name))
		awaitRows(t, coming.daemon, db, "SELECT charges, expiries, count(*) FROM orders GROUP BY charges, expiries", fmt.Sprint("1|1|", 11*(round+1)))
		leaving = coming
	}
}

// Both releases take turns with the versions of one sink.
func rollSinkVersions(f *fixture) {
	f.serveLog()
	db := newDatabase(f.t, f.system)
	f.append("paid", `{"id":5}`)
	sink := func(r release, verb string, version int, more ...string) {
		f.t.Helper()
		f.runs = r
		f.waltz(append([]string{"sink", verb, f.sinkFile(salesSink, db, version)}, more...)...)
	}
	requireShown := func(version int) {
		f.t.Helper()
		for _, r := range []release{last, checkout} {
			sink(r, "rebuild", version)
			requireRows(f.t, db, "SELECT amount FROM largest", fmt.Sprint(5*version))
		}
	}

	sink(last, "rebuild", 1)
	sink(last, "rebuild", 2)
	sink(checkout, "promote", 2)
	sink(checkout, "promote", 2, "--back")
	requireShown(1)

	sink(checkout, "rebuild", 3)
	sink(last, "promote", 3)
	requireShown(3)

	sink(checkout, "drop", 3, "--version", "2")
	sink(last, "promote", 3, "--back")
	requireShown(1)

	sink(checkout, "drop", 1, "--all")
	requireShown(2)
}

// Both releases seal and erase side by side. The last release lacks the new master secret, so the checkout's migrate
// leaves the old one in place.
func rollPersonalData(f *fixture) {
	db := newDatabase(f.t, f.system)
	users := newUsers(f.t, db, db)
	earlier := users.serve(last)
	earlier.register("ann", "bob")

	users = users.with(masterSecrets("2", "1"))
	users.run(checkout, "migrate")
	later := users.serve(checkout)
	later.register("cy", "dee")
	later.erase("bob")
	earlier.erase("cy")

	for _, i := range []*instance{earlier, later} {
		i.requireReadable("ann", "dee")
		i.requireErased("bob", "cy")
	}
}
