package compat

import (
	"context"
	"errors"
	"net/http"
	"strings"

	"github.com/stretchr/testify/require"
)

// outcomes is the query for the number of outcomes that the effect and the timer of each order have had.
const outcomes = "SELECT id, charges, expiries FROM orders"

// impatient lets orders expire at once. A changed delay also applies to open timers.
const impatient = "IMPATIENT=1"

// order places an order, whose name is also the idempotency key.
func (i *instance) order(name string) place {
	i.t.Helper()
	return position(i.t, i.post(http.StatusOK, "/orders", name, `{"Order":"`+name+`"}`))
}

type deadTask struct {
	Reaction string
	Cause    int `json:"transaction_id"`
	Error    string
}

func (f *fixture) deadTasks(db string) []deadTask {
	return decode[struct{ Tasks []deadTask }](f.t, f.waltz("reaction", "list", "--db", db, "-o", "json")).Tasks
}

// A service is killed with finished tasks, open timers, an effect that it retries, and one that is a dead letter.
func writeReactions(f *fixture) {
	f.serveLog()
	db := f.database("tables")
	p := newProvider(f.t, map[string]int{"open": http.StatusServiceUnavailable, "dead": http.StatusBadRequest})
	deployed := deploy(f.t, "shop", f.log, db).with(p.variable)

	shop := deployed.with(impatient).serve(f.runs)
	shop.order("done")
	awaitRows(f.t, shop.daemon, db, outcomes, "done|1|1")
	shop.stop(f.t)

	shop = deployed.serve(f.runs)
	shop.order("open")
	f.note("cause", shop.order("dead").ID)
	for _, order := range []string{"done", "open", "dead"} {
		f.note(order, p.keyOf(shop, order))
	}
	shop.until(f.t, func(context.Context) error {
		if tasks := f.deadTasks(db); len(tasks) == 0 || tasks[0].Error == "" {
			return errors.New("the effect is no dead letter yet")
		}
		return nil
	})
	shop.Kill()
}

func openReactions(f *fixture) {
	f.serveLog()
	db := f.database("tables")
	p := newProvider(f.t, nil)
	deployed := deploy(f.t, "shop", f.log, db).with(p.variable)

	shop := deployed.serve(f.runs)
	awaitRows(f.t, shop.daemon, db, outcomes, "dead|0|0", "done|1|1", "open|1|0")
	tasks := f.deadTasks(db)
	require.Len(f.t, tasks, 1)
	requireNoted(f, "cause", tasks[0].Cause)
	require.Contains(f.t, tasks[0].Error, "the card is unknown")
	require.Equal(f.t, []string{"open"}, p.called(), "a dead letter waits for an operator")

	f.waltz("reaction", "retry", "--db", db, "--log", f.log, "--all", "--wait", "2m")
	awaitRows(f.t, shop.daemon, db, outcomes, "dead|1|0", "done|1|1", "open|1|0")
	shop.stop(f.t)

	shop = deployed.with(impatient).serve(f.runs)
	awaitRows(f.t, shop.daemon, db, outcomes, "dead|1|1", "done|1|1", "open|1|1")
	shop.stop(f.t)

	// An instance with an empty database learns from the log alone which tasks have ended.
	rebuilt := newDatabase(f.t, "sqlite")
	shop = deployed.with(impatient, "WALTZ_DB="+rebuilt).serve(f.runs)
	shop.order("last")
	awaitRows(f.t, shop.daemon, rebuilt, outcomes, "dead|1|1", "done|1|1", "last|1|1", "open|1|1")

	require.Equal(f.t, []string{"open", "dead", "last"}, p.called())
	requireNoted(f, "open", p.keyOf(shop, "open"))
	requireNoted(f, "dead", p.keyOf(shop, "dead"))
	for _, earlier := range []string{"done", "open", "dead"} {
		require.NotEqual(f.t, noted[string](f, earlier), p.keyOf(shop, "last"))
	}
}

// A service has charged for one order before its last backup, and for another one after it.
func writeLostOrder(f *fixture) {
	f.serveLog()
	db := f.database("tables")
	p := newProvider(f.t, nil)
	shop := deploy(f.t, "shop", f.log, db).with(p.variable).serve(f.runs)
	shop.order("kept")
	awaitRows(f.t, shop.daemon, db, outcomes, "kept|1|0")
	f.waltz("backup", "run", "--log", f.log, "--to", f.path("backup"))

	shop.order("lost")
	awaitRows(f.t, shop.daemon, db, outcomes, "kept|1|0", "lost|1|0")
	f.note("key", p.keyOf(shop, "lost"))
	shop.stop(f.t)
}

// The backup is restored, and the customer sends the lost order again. Only a stable key survives that.
func openLostOrder(f *fixture) {
	f.serveFolder(strings.TrimPrefix(f.restore(f.path("backup"), "--until", "end"), "file://"))
	db := newDatabase(f.t, "sqlite")
	p := newProvider(f.t, nil)
	shop := deploy(f.t, "shop", f.log, db).with(p.variable).serve(f.runs)
	shop.order("kept")
	shop.order("lost")

	resume := []string{"resume", "--log", f.log, "--db", db, "--yes"}
	if f.writer.edition == 1 {
		f.refuses("--accept-new-keys", resume...)
		require.Empty(f.t, p.called())
		resume = append(resume, "--accept-new-keys")
	}
	f.waltz(resume...)
	awaitRows(f.t, shop.daemon, db, outcomes, "kept|1|0", "lost|1|0")
	require.Equal(f.t, []string{"lost"}, p.called())
	if f.writer.edition == 2 {
		requireNoted(f, "key", p.keyOf(shop, "lost"))
	}
}

// A subscription has delivered one event, and the next one blocks it.
func writeSubscription(f *fixture) {
	f.serveLog("--partitions", "1") // only a partition has an order
	p := newProvider(f.t, map[string]int{"blocking": http.StatusServiceUnavailable})
	feeder := deploy(f.t, "feeder", f.log, f.database("tables")).with(p.variable).serve(f.runs)
	feeder.order("before")
	p.keyOf(feeder, "before")

	feeder.order("blocking")
	feeder.order("behind")
	f.note("message", p.keyOf(feeder, "blocking"))
	feeder.stop(f.t)
}

func openSubscription(f *fixture) {
	f.serveLog("--partitions", "1")
	p := newProvider(f.t, nil)
	feeder := deploy(f.t, "feeder", f.log, f.database("tables")).with(p.variable).serve(f.runs)
	feeder.order("after")
	p.keyOf(feeder, "after")

	require.Equal(f.t, []string{"blocking", "behind", "after"}, p.called())
	if f.runs.since("0.10.0") { // after a rollback, 0.9.0 makes keys from positions again
		requireNoted(f, "message", p.keyOf(feeder, "blocking"))
	}
}

// newHall returns the hall, with its log and its tables in one database of PostgreSQL.
func newHall(f *fixture, db, parameters string) deployment {
	separator := "?"
	if strings.Contains(db, "?") {
		separator = "&"
	}
	return deploy(f.t, "hall", db+separator+"partitions=2"+parameters, db)
}

// A program on app.Main has its log in PostgreSQL, with a finished effect, an open one, and samples of its functions.
func writePostgreSQLLog(f *fixture) {
	db := f.database("log")
	p := newProvider(f.t, map[string]int{"open": http.StatusServiceUnavailable})
	deployed := newHall(f, db, "").with(p.variable)
	hall := deployed.serve(f.runs)
	f.note("done", hall.order("done"))
	hall.order("open")
	awaitRows(f.t, hall.daemon, db, outcomes, "done|1|0", "open|0|0")
	f.note("key", p.keyOf(hall, "open"))

	hall.until(f.t, func(context.Context) error {
		if plan, err := deployed.with("EDITED=1").try(f.runs, "plan", "--output", "json"); !strings.Contains(plan, `"refusal"`) {
			return errors.Join(errors.New("the service has stored no sample yet"), err)
		}
		return nil
	})
	hall.stop(f.t)
}

func openPostgreSQLLog(f *fixture) {
	db := f.database("log")
	p := newProvider(f.t, nil)
	deployed := newHall(f, db, "").with(p.variable)
	plan, err := deployed.with("EDITED=1").try(f.runs, "plan", "--output", "json")
	require.Error(f.t, err)
	require.Contains(f.t, plan, `"refusal"`)

	hall := deployed.serve(f.runs)
	requireNoted(f, "done", hall.order("done"))
	hall.order("later")

	// A loaded dump is a copy, if the log has recorded which database is production.
	if f.writer.since("0.6.0") {
		hall.says(f.t, "the database may be a copy", 1)
		require.Empty(f.t, p.called())
		deployed.run(f.runs, "resume", "--yes")
	}

	awaitRows(f.t, hall.daemon, db, outcomes, "done|1|0", "later|1|0", "open|1|0")
	require.ElementsMatch(f.t, []string{"open", "later"}, p.called())
	requireNoted(f, "key", p.keyOf(hall, "open"))
	deployed.run(f.runs, "verify")
}
