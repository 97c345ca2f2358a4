package e2e

import (
	"context"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/lab/torture/history"
	"github.com/waltz-log/waltz/internal/lab/torture/localcluster"
	"github.com/waltz-log/waltz/internal/test/statustest"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/internal/text/runbook"
	"github.com/waltz-log/waltz/waltz"
)

// severalServers is a cluster with ZooKeeper, three storages and three servers, each of them a
// process.
type severalServers struct {
	*localcluster.Cluster
	t     testing.TB
	kills int
}

func startServers(t testing.TB, partitions int) *severalServers {
	t.Helper()
	return planServers(t, localcluster.Options{Partitions: partitions}).up()
}

// planServers returns a cluster that is not started yet.
func planServers(t testing.TB, o localcluster.Options) *severalServers {
	t.Helper()
	testrun.NeedsServer(t, "ZooKeeper")
	o.Dir, o.Waltz = filepath.Join(t.TempDir(), "cluster"), command(t, "./cmd/waltz")
	o.Storages, o.Servers, o.Replicas, o.Temporary = 3, 3, 3, true
	c, err := localcluster.New(o)
	require.NoError(t, err)
	t.Cleanup(func() {
		for _, p := range c.All() {
			if t.Failed() {
				t.Log(p.LastWords())
			}
			require.NoError(t, p.Signal(syscall.SIGKILL))
			require.NoError(t, p.Stop())
		}
	})
	return &severalServers{Cluster: c, t: t}
}

func (s *severalServers) up() *severalServers {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), patience())
	defer cancel()
	require.NoError(s.t, s.Start(ctx))
	return s
}

// url has the addresses of all servers.
func (s *severalServers) url() string {
	var all []string
	for _, p := range s.Servers {
		all = append(all, p.Address)
	}
	return "waltz://" + strings.Join(all, ",")
}

// victim returns the next process to kill: a server, a storage, another server, and so on.
func (s *severalServers) victim() *localcluster.Process {
	all := s.Servers
	if s.kills%2 == 1 {
		all = s.Storages
	}
	return all[s.kills/2%len(all)]
}

// kill kills one process with SIGKILL.
func (s *severalServers) kill() {
	s.t.Helper()
	require.NoError(s.t, s.victim().Signal(syscall.SIGKILL))
}

// start starts the killed process again.
func (s *severalServers) start() {
	s.t.Helper()
	s.restart(s.victim())
	s.kills++
}

// restart waits until a process has ended, and starts it again.
func (s *severalServers) restart(p *localcluster.Process) {
	s.t.Helper()
	eventually(s.t, p.Name+" has ended", func() bool { _, running := p.Pid(); return !running })
	require.NoError(s.t, p.Start())
	ctx, cancel := context.WithTimeout(context.Background(), patience())
	defer cancel()
	require.NoError(s.t, p.Await(ctx))
}

func (s *severalServers) logs() map[waltz.Partition][]history.Entry { return logsAt(s.t, s.url()) }

// TestKill9OnServers is TestKill9 on a cluster: the servers and the storages are killed in
// turn, and the other ones go on.
func TestKill9OnServers(t *testing.T) {
	testrun.Long(t)
	rounds, name := sized(2, 12, 60, "rounds")
	t.Run(name, func(t *testing.T) { kill9(t, startServers(t, 3), rounds) })
}

// load appends to all partitions until it is stopped, or the test ends. No append may fail.
type load struct {
	t    testing.TB
	stop func() // returns when all appends are answered

	mu       sync.Mutex
	appended []int // by partition
	slowest  time.Duration
}

// load starts a number of callers for each partition. size is that of their transactions, in bytes.
func (s *severalServers) load(callers, size int) *load {
	dialing, cancel := context.WithTimeout(context.Background(), patience())
	defer cancel()
	client, err := waltz.Dial(dialing, s.url(), waltz.Options{})
	require.NoError(s.t, err)
	var running sync.WaitGroup
	var stopped atomic.Bool
	l := &load{t: s.t, appended: make([]int, client.Partitions())}
	l.stop = sync.OnceFunc(func() {
		stopped.Store(true)
		running.Wait()
		require.NoError(s.t, client.Close())
	})
	s.t.Cleanup(l.stop)
	data := make([]byte, size)
	for n := range callers * client.Partitions() {
		running.Go(func() {
			for ok := true; ok && !stopped.Load(); {
				ok = l.append(client, waltz.Partition(n/callers), data)
			}
		})
	}
	return l
}

func (l *load) append(client *waltz.Client, p waltz.Partition, data []byte) bool {
	ctx, cancel := context.WithTimeout(context.Background(), patience())
	defer cancel()
	began := time.Now()
	_, err := client.Append(ctx, p, waltz.Transaction{Data: data})
	l.mu.Lock()
	defer l.mu.Unlock()
	l.appended[p]++
	l.slowest = max(l.slowest, time.Since(began))
	return assert.NoError(l.t, err)
}

func (l *load) counts() []int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.appended)
}

// goesOn waits until each partition has taken n more appends.
func (l *load) goesOn(n int) {
	for p, before := range l.counts() {
		eventually(l.t, "appends go on", func() bool { return l.counts()[p] >= before+n })
	}
}

// longest returns the time of the longest append since the last call.
func (l *load) longest() (d time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	d, l.slowest = l.slowest, 0
	return d
}

// requireAllOf checks that each partition has as many transactions as a stopped load has appended.
func (s *severalServers) requireAllOf(load *load) {
	s.t.Helper()
	logs := s.logs()
	for p, n := range load.counts() {
		require.Len(s.t, logs[waltz.Partition(p)], n, "I1, I4")
	}
}

// A rolling restart of everything, under load: appends go on while each process is down, no client
// sees an error, and each append is in the log once. The tests in cluster/ownership_test.go check
// how long appends pause when a server stops.
func TestRollingRestart(t *testing.T) {
	testrun.Long(t)
	s := startServers(t, 3)
	load := s.load(1, 1)
	for _, p := range slices.Concat(s.Servers, s.Storages) {
		load.goesOn(5)
		require.NoError(t, p.Stop())
		load.goesOn(5)
		s.restart(p)
	}
	load.stop()

	s.requireAllOf(load)
}

// A whole region, with its server and its storage, is gone and comes back. Appends go on, the status says
// what is missing, and in the end the replicas are equal again.
func TestRegionDiesAndComesBack(t *testing.T) {
	testrun.Long(t)
	s, program := startServers(t, 3), command(t, "./cmd/waltz")
	load := s.load(1, 1)
	load.goesOn(20)
	region := []*localcluster.Process{s.Servers[0], s.Storages[0]} // its server is the controller
	for _, p := range region {
		require.NoError(t, p.Signal(syscall.SIGKILL))
	}
	load.goesOn(20)
	status, _, _ := output(t, program, "cluster", "status", "--server", s.Servers[1].Address)
	require.Contains(t, status, "degraded")
	require.Contains(t, status, "start it again")
	verdict := statustest.New(t, &commands, "--log", s.Address)
	verdict.Turns(runbook.LogDegraded, "start it again")
	for _, p := range region {
		s.restart(p)
	}
	load.goesOn(20)
	load.stop()
	verdict.TurnsGreen()
	eventually(t, "everything agrees", func() bool {
		_, _, code := output(t, program, "cluster", "verify", "--server", s.Servers[0].Address)
		return code == 0
	})
	s.requireAllOf(load)
}

// The bank's rows are imported through zk:// while a server and a storage are killed. All
// balances must be exactly right.
func TestImportThroughZooKeeper(t *testing.T) {
	testrun.Long(t)
	s := startServers(t, 3)
	ledger := command(t, "./examples/ledger")
	trans, expected := bankRows(t, ledger)
	db := "sqlite://" + filepath.Join(t.TempDir(), "ledger.db")
	total, pace := rowsOf(t, trans)
	run := start(t, "import", nil, ledger, "import", "--log", s.Address, "--db", db, "--allow-overdraft", "--log-level", "error", pace, trans)
	kills := testrun.Size(2, 4, 8)
	for kill := range kills {
		eventually(t, "it goes on", func() bool { return int(marks(t, s.url())) >= (kill+1)*total/(2*kills) })
		s.kill()
		s.start()
	}
	run.wait(t)
	requireBalances(t, s.Address, db, expected)
}

// requireBalances checks a ledger's view against the bank's own figures, and against the log.
func requireBalances(t *testing.T, log, db, expected string) {
	t.Helper()
	ledger := command(t, "./examples/ledger")
	stdout, stderr, code := output(t, ledger, "balances", "--db", db)
	require.Zero(t, code, stderr)
	_, rows, _ := strings.Cut(stdout, "\n")
	require.Equal(t, strings.TrimSpace(expected), strings.TrimSpace(rows))
	stdout, stderr, code = output(t, ledger, "check", "--log", log, "--db", db)
	require.Zero(t, code, "%s\n%s", stdout, stderr)
}

// marks returns the sum of all high-water marks.
func marks(t testing.TB, url string) (sum waltz.ID) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), patience())
	defer cancel()
	c, err := waltz.Dial(ctx, url, waltz.Options{})
	require.NoError(t, err)
	defer func() { require.NoError(t, c.Close()) }()
	for p := range waltz.Partition(c.Partitions()) {
		mark, err := c.HighWaterMark(ctx, p)
		require.NoError(t, err)
		sum += mark
	}
	return sum
}
