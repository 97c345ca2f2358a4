package failover

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/lab/torture/localcluster"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/metadata/zk"
	"github.com/waltz-log/waltz/pglog"
	"github.com/waltz-log/waltz/waltz"
)

func TestNoReadLacksAnAcknowledgedWrite(t *testing.T) {
	testrun.Long(t)
	t.Logf("seed %d", *seedFlag)

	t.Run("short", func(t *testing.T) { newTallyDrill(t, "relay").run(t, 0) })

	// The log is in the tables' database, with the relay or with direct connections, or on a cluster.
	if rounds := testrun.Size(0, 1, 5); rounds > 0 {
		for _, log := range []string{"relay", "direct", "cluster"} {
			t.Run(log, func(t *testing.T) { newTallyDrill(t, log).run(t, rounds) })
		}
	}
}

func (d *tallyDrill) run(t *testing.T, rounds int) {
	faults := d.plan(rounds)
	stop := d.callers.start(t.Context(), *seedFlag)
	defer stop()

	d.work(t, d.instances)
	for _, f := range faults {
		t.Log(f.name)
		f.run(t)
		d.work(t, d.instances)
	}
	stop()

	wrong, lost := d.callers.judge(d.events(t), d.failovers)
	t.Logf("%d reads and %d writes succeeded, and failovers lost %d of those writes", len(d.callers.reads), len(d.callers.writes), lost)
	require.Empty(t, wrong[:min(len(wrong), 10)], "%d reads were wrong", len(wrong))
	require.Equal(t, d.cluster == nil, lost > 0, "only a log in the database loses writes with it")
}

// tallyDrill runs three instances of the tally. Their tables are in a database that fails over.
type tallyDrill struct {
	rng       *rand.Rand
	pair      *dbtest.Pair
	database  string
	direct    bool
	cluster   *localcluster.Cluster // nil if the log is in the database
	instances []*program
	callers   *tallyCallers
	failovers []failure
}

func newTallyDrill(t *testing.T, log string) *tallyDrill {
	d := &tallyDrill{rng: rand.New(rand.NewPCG(*seedFlag, 0)), pair: dbtest.PostgreSQLPair(t), direct: log == "direct"}
	d.database = d.pair.CreateDatabase(t)
	if log == "cluster" {
		d.startCluster(t)
	}

	self, err := os.Executable()
	require.NoError(t, err)
	for i := range 3 {
		d.instances = append(d.instances, spawn(t, fmt.Sprint("tally-", i+1), "/readyz", d.variables(), self, "tally", "--listen"))
	}
	for _, p := range d.instances {
		p.awaitReady(t)
	}

	d.callers = &tallyCallers{instances: d.instances}
	return d
}

func (d *tallyDrill) startCluster(t *testing.T) {
	command, err := commands.Path("./cmd/waltz", testrun.ProgramFlags()...)
	require.NoError(t, err)
	d.cluster, err = localcluster.New(localcluster.Options{
		Dir: t.TempDir(), Waltz: command, Ensemble: dbtest.ZooKeeper(t).Addr(), Storages: 3, Servers: 2, Partitions: 2, Replicas: 3, Temporary: true,
	})
	require.NoError(t, err)

	t.Cleanup(func() { require.NoError(t, d.cluster.Stop()) })
	require.NoError(t, d.cluster.Start(t.Context()))
}

func (d *tallyDrill) log() string {
	if d.cluster != nil {
		return d.cluster.Address
	}
	return d.pair.URL(d.database) + "&partitions=2"
}

func (d *tallyDrill) variables() []string {
	log := d.log()
	if d.direct {
		log += "&listen=auto&advertise=127.0.0.1"
	}
	return seatsVariables(log, d.pair.URL(d.database))
}

type tallyFault struct {
	name string
	run  func(*testing.T)
}

// plan returns some rounds of all faults, in the order that the seed gives, and a last failover with loss.
func (d *tallyDrill) plan(rounds int) (plan []tallyFault) {
	lossy := tallyFault{"failover with loss", func(t *testing.T) { d.failOver(t, true) }}
	faults := []tallyFault{
		lossy,
		{"failover without loss", func(t *testing.T) { d.failOver(t, false) }},
		{"kills", d.killEach},
		{"deploy", d.deploy},
		{"dead letter", d.deadLetter},
	}

	for range rounds {
		for _, i := range d.rng.Perm(len(faults)) {
			plan = append(plan, faults[i])
		}
	}
	return append(plan, lossy)
}

// work returns when each of some instances has taken a write, and then shown it in every way.
func (d *tallyDrill) work(t *testing.T, instances []*program) {
	t.Helper()
	for _, p := range instances {
		d.eventually(t, p, func(ctx context.Context) error { return d.callers.write(ctx, p, raised{cursed, d.callers.nextValue()}) })
		for _, way := range tallyWays {
			d.eventually(t, p, func(ctx context.Context) error { return d.callers.read(ctx, p, way, cursed) })
		}
	}
}

func (d *tallyDrill) eventually(t *testing.T, p *program, try func(context.Context) error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	require.NoError(t, until(ctx, p.Alive, try), p.name)
}

func (d *tallyDrill) failOver(t *testing.T, loses bool) {
	if d.pair.Standby() == nil {
		d.pair.NewStandby(t)
	}
	if loses {
		d.pair.StopReplication(t)
	} else {
		d.pair.ReplicateSynchronously(t)
	}
	d.work(t, d.instances)

	require.NoError(t, d.pair.Primary().Kill())
	last := d.callers.nextValue()
	d.pair.Promote(t)
	d.failovers = append(d.failovers, failure{last, time.Now()})
	d.pair.MoveAddress(t)
}

// killEach kills one instance after the other, and so also each owner of a partition.
func (d *tallyDrill) killEach(t *testing.T) {
	for _, i := range d.rng.Perm(len(d.instances)) {
		killed.begin(t, d.instances[i])
		d.work(t, slices.Delete(slices.Clone(d.instances), i, i+1))
		killed.end(t, d.instances[i])
	}
	if d.cluster == nil {
		return
	}

	for _, server := range d.cluster.Servers {
		_, err := server.Kill(t.Context())
		require.NoError(t, err)
		d.work(t, d.instances)
		require.NoError(t, server.Start())
	}
}

// deploy replaces each instance with one that has a further column, and is behind PgBouncer.
func (d *tallyDrill) deploy(t *testing.T) {
	if !slices.Contains(d.instances[0].variables, notedVariable+"=1") {
		d.pair.UsePgBouncer(t, "transaction")
	}
	for _, p := range d.instances {
		stopped.begin(t, p)
		p.variables = append(d.variables(), notedVariable+"=1")
		stopped.end(t, p)
		d.work(t, []*program{p})
	}
}

// deadLetter lets the table refuse a write, reads beside that dead letter, and then retries it.
func (d *tallyDrill) deadLetter(t *testing.T) {
	command, err := commands.Path("./cmd/waltz", testrun.ProgramFlags()...)
	require.NoError(t, err)
	address := d.pair.Primary().URL(d.database)
	poison := raised{cursed, d.callers.nextValue()}
	require.NoError(t, sqldb.Exec(t.Context(), address, fmt.Sprintf("ALTER TABLE counters ADD CONSTRAINT curse CHECK (value <> %d)", poison.Value)))
	require.NoError(t, d.callers.write(t.Context(), d.instances[0], poison))

	for _, p := range d.instances {
		require.Error(t, d.callers.read(t.Context(), p, "query", cursed))
		for _, way := range tallyWays {
			_ = d.callers.read(t.Context(), p, way, cursed) // the verdict has those that succeed
		}
		for _, way := range []string{"get", "list"} {
			d.eventually(t, p, func(ctx context.Context) error { return d.callers.read(ctx, p, way, 0) })
		}
	}

	require.NoError(t, sqldb.Exec(t.Context(), address, "ALTER TABLE counters DROP CONSTRAINT curse"))
	output(t, command, "dead", "retry", "--db", address, "--wait", patience.String())
}

// events returns the events of the log.
func (d *tallyDrill) events(t *testing.T) map[raised]bool {
	schemes := []waltz.Scheme{zk.Scheme, pglog.NewScheme(pglog.Options{ReadOnly: true})}
	log, err := waltz.Dial(t.Context(), d.log(), waltz.Options{Schemes: schemes})
	require.NoError(t, err)
	defer log.Close()

	all := map[raised]bool{}
	for p := range waltz.Partition(log.Partitions()) {
		for c, err := range log.Read(t.Context(), p, 0, 1<<40) {
			require.NoError(t, err)
			if c.Header == waltz.NewKind[raised]("raised").Header {
				var r raised
				require.NoError(t, json.Unmarshal(c.Data, &r))
				all[r] = true
			}
		}
	}
	return all
}
