package failover

import (
	"flag"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

var eventsFlag = flag.Int("events", testrun.Size(4, 14, 50), "number of restores, copies and failovers of the log's database")

const (
	statusWell = `"well": ?true`
	statusHeld = `(?s)may be a copy, so reactions are held.*waltz resume`
)

func TestOnlyProductionCallsTheProvider(t *testing.T) {
	testrun.Long(t)
	testrun.Also(testrun.OnPostgreSQL)
	d := newClubDrill(t)
	events := map[string]func(){
		"failover": func() { d.failOver() }, "old primary": d.reviveOldPrimary, "restart": d.restart, "announced move": d.move,
		"dump": d.copyByDump, "snapshot": func() { d.copyServer(false) }, "branch": func() { d.copyServer(true) }, "staging": d.stage,
		"recovery": d.recoverToPoint, "restore": d.restoreInPlace,
	}
	plan := []string{"dump", "old primary", "recovery", "restore"}
	short := *eventsFlag <= len(plan)
	names := slices.Sorted(maps.Keys(events))
	for rng := rand.New(rand.NewPCG(*seedFlag, 2)); len(plan) < *eventsFlag; {
		for _, i := range rng.Perm(len(names)) {
			plan = append(plan, names[i])
		}
	}
	d.work()

	for i, name := range plan[:*eventsFlag] {
		t.Logf("%s seed %d, event %d: %s", time.Now().Format("15:04:05.000"), *seedFlag, i+1, name)
		events[name]()

		d.provider.declined.Clear()
		d.work()
		if !short { // the archive first watches its last writer for 15 seconds
			d.awaitArchive()
			d.awaitStatus(d.address(), statusWell)
		}
	}
}

// failOver loses nothing, so no operator acts.
func (d *clubDrill) failOver() (old *dbtest.Server) {
	d.needStandby()
	d.pair.ReplicateSynchronously(d.T)
	d.openTask()

	require.NoError(d, d.pair.Primary().Kill())
	old = d.pair.Promote(d.T)
	d.pair.MoveAddress(d.T)
	return old
}

func (d *clubDrill) reviveOldPrimary() {
	old := d.failOver()
	d.work()
	require.NoError(d, old.Start())
	onOld := func(statement string) {
		require.NoError(d, sqldb.Exec(d.Context(), old.URL(d.database), statement), "wrong")
	}
	onOld("ALTER SYSTEM RESET synchronous_standby_names")
	onOld("SELECT pg_reload_conf()")
	onOld("CREATE TABLE frames_before AS SELECT max(last_id) FROM waltz_log.frames")

	// For a while, only the old primary answers.
	d.firstHost.MoveTo(old.Addr())
	d.firstHost.Accept()
	refused := d.expectOutput(d.instances[0], "older timeline")
	d.pair.Proxy().Refuse()
	require.Error(d, tryJoin(d.Context(), d.instances[0], d.newName("member")), "wrong")
	refused()
	d.pair.Proxy().Accept()
	d.work()

	// An instance that starts has seen neither history.
	stopped.begin(d.T, d.instances[1])
	stopped.end(d.T, d.instances[1])
	d.work()

	d.awaitStatus(d.address(), "two primaries")
	onOld("DO $$ BEGIN ASSERT (SELECT max(last_id) FROM waltz_log.frames) = (TABLE frames_before); END $$")
	d.firstHost.Refuse()
}

func (d *clubDrill) restart() {
	d.whileStopped(func() {
		require.NoError(d, d.pair.Primary().Kill())
		require.NoError(d, d.pair.Primary().Start())
	})
}

func (d *clubDrill) move() {
	d.needStandby()
	old, oldAddress := d.database, d.address()
	d.database = d.pair.CreateDatabase(d.T)
	output(d.T, d.waltz, "log", "promote", "--log", oldAddress, "--move-to", d.address())

	d.whileStopped(func() { require.NoError(d, d.pair.Load(d.database, d.pair.Dump(d.T, old))) })
}

// loadCopy returns the address of a new database with a dump of production.
func (d *clubDrill) loadCopy() string {
	d.needStandby()
	d.openTask()
	name := d.pair.CreateDatabase(d.T)
	require.NoError(d, d.pair.Load(name, d.pair.Dump(d.T, d.database)))
	return d.pair.URL(name)
}

func (d *clubDrill) copyByDump() { d.tryCopy(d.loadCopy()) }

// copyServer turns the standby into a copy, with a new timeline or with that of production.
func (d *clubDrill) copyServer(newTimeline bool) {
	d.needStandby()
	d.openTask()
	d.pair.StopReplication(d.T)
	clone := d.pair.Standby()
	if newTimeline {
		require.NoError(d, clone.Promote())
	} else {
		require.NoError(d, clone.Stop())
		require.NoError(d, os.Remove(filepath.Join(clone.Folder(), "data", "standby.signal")))
		require.NoError(d, clone.Start())
	}

	d.tryCopy(clone.URL(d.database))
	d.pair.NewStandby(d.T)
}

func (d *clubDrill) tryCopy(address string) {
	d.provider.waiting.Store("copy", true)

	p := d.launch("copy", address)
	d.join(p, d.newName("member"))

	d.awaitOutput(p, 0, "so no effect, timer or follow-up runs")
	d.awaitStatus(address, statusHeld+".*another writer")
	stopCleanly(d.T, p)
}

func (d *clubDrill) stage() {
	address := d.loadCopy() + "&environment=staging"

	p := d.launch("staging", address)

	d.awaitCharge("staging", d.join(p, d.newName("member")))
	d.awaitStatus(address, "another writer")
	stopCleanly(d.T, p)
}

// recoverToPoint has the result of a point-in-time recovery: an earlier state, on a new timeline.
func (d *clubDrill) recoverToPoint() {
	d.needStandby()
	d.openTask()
	d.pair.StopReplication(d.T)
	d.work()

	d.whileStopped(func() {
		require.NoError(d, d.pair.Promote(d.T).Kill())
		d.pair.MoveAddress(d.T)
		d.provider.waiting.Store(production, true)
	})

	d.promote()
}

// restoreInPlace drops the database under the running instances, which must not end.
func (d *clubDrill) restoreInPlace() {
	d.openTask()
	dump := d.pair.Dump(d.T, d.database)
	d.work()
	const waits = "waits until it is restored"
	first, second := d.expectOutput(d.instances[0], waits), d.expectOutput(d.instances[1], waits)

	d.pair.Empty(d.T, d.database)
	first()
	second()
	d.provider.waiting.Store(production, true)
	require.NoError(d, d.pair.Load(d.database, dump))

	// The instances have seen a loss. Accepting that does not yet make the database production.
	for _, p := range d.instances {
		d.join(p, d.newName("member"))
	}
	output(d.T, d.waltz, "reaction", "release", "--log", d.address(), "--db", d.address())
	d.promote()
}

// promote checks that production is held, and releases it.
func (d *clubDrill) promote() {
	id := d.join(d.instances[0], d.newName("member"))
	d.awaitStatus(d.address(), statusHeld)

	d.provider.waiting.Delete(production)
	d.archive = filepath.Join(filepath.Dir(d.archive), d.newName("archive"))
	require.NoError(d, os.Mkdir(d.archive, 0o700))
	output(d.T, d.waltz, "cluster", "retention", "--log", d.address(), "--archive", d.archive, "--timeout", "1m")
	output(d.T, d.waltz, "log", "promote", "--log", d.address(), "--timeout", "1m")

	d.awaitCharge(production, id)
}
