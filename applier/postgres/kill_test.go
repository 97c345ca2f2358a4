package postgres

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"strconv"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/appliertest"
	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/waltz"
)

const (
	killTransactions = 300
	killPartitions   = 3
)

type hit struct{ Row, Add int64 }

var hitKind = waltz.Kind[hit]{Header: 1, Name: "hit", Codec: waltz.JSON[hit]()}

const hitTables = `
	CREATE TABLE hits (part int, id bigint, PRIMARY KEY (part, id));
	CREATE TABLE sums (row bigint PRIMARY KEY, sum bigint NOT NULL);
	INSERT INTO sums SELECT i, 0 FROM generate_series(0, 4) i`

// appendHits appends n transactions to each partition.
func appendHits(log *appliertest.Log, from, n int) {
	for i := from; i < from+n; i++ {
		for p := range log.Partitions() {
			tx := waltz.Transaction{Key: fmt.Sprintf("key-%d", i)}
			if err := hitKind.Put(&tx, hit{Row: int64(i % 5), Add: int64(i)}); err != nil {
				panic(err)
			}
			log.Append(waltz.Partition(p), tx)
		}
	}
}

// killLog returns a log that is the same in every process.
func killLog() *appliertest.Log {
	log := appliertest.NewLog("kill", killPartitions)
	appendHits(log, 0, killTransactions)
	return log
}

// applyHit uses Queue, so its errors come late.
func applyHit(ctx context.Context, tx *Tx, r waltz.Record[hit]) error {
	if err := tx.Queue(ctx, "INSERT INTO hits VALUES ($1, $2)", int(r.Partition), int64(r.ID)); err != nil {
		return err
	}
	return tx.Queue(ctx, "UPDATE sums SET sum = sum + $1 WHERE row = $2", r.Value.Add, r.Value.Row)
}

const (
	killURL   = "WALTZ_KILL_URL"
	killStage = "WALTZ_KILL_STAGE"
	killAt    = "WALTZ_KILL_AT"
	killWith  = "WALTZ_KILL_SIGNAL"
	killWard  = "WALTZ_KILL_WARD"
)

// victim applies until it has reached a stage for the n-th time, and then gets a
// signal. If it is to be stopped, it gets the signal when it reaches the stage in a
// batch with at least n statements, so that some of them were sent.
func victim(address string) int {
	stage, _ := strconv.Atoi(os.Getenv(killStage))
	n, _ := strconv.Atoi(os.Getenv(killAt))
	signal, _ := strconv.Atoi(os.Getenv(killWith))
	var reached atomic.Int64
	var batch [killPartitions]atomic.Int64
	stops := syscall.Signal(signal) == syscall.SIGSTOP
	now := func(p waltz.Partition, s driver.Stage) bool {
		if s == driver.StageStatement {
			batch[p].Add(1)
		}
		if s == driver.StageCommitted {
			batch[p].Store(0)
		}
		if stops {
			return int(s) == stage && batch[p].Load() >= int64(n) && reached.Add(1) == 1
		}
		return int(s) == stage && reached.Add(1) == int64(n)
	}
	o := applier.Options{
		Name: "kill", BatchTransactionsMax: 7, RetryMin: 5 * time.Millisecond, RetryMax: 50 * time.Millisecond, LeaseDuration: 400 * time.Millisecond,
		Hooks: applier.Hooks{Stage: func(p waltz.Partition, s driver.Stage) {
			if now(p, s) {
				_ = syscall.Kill(os.Getpid(), syscall.Signal(signal))
				if syscall.Signal(signal) == syscall.SIGKILL {
					select {} // until it is delivered
				}
			}
		}},
	}
	if stops {
		o.Mode, o.BatchTransactionsMax = applier.ModeLease, killTransactions // several pieces
	}
	view, err := OpenLog(context.Background(), killLog(), address, o, applier.On(hitKind, applyHit))
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	ended := make(chan error, 1)
	go func() {
		ended <- view.Run(ctx)
		cancel()
	}()
	for p := range killPartitions {
		if err := view.WaitFor(ctx, waltz.Partition(p), killTransactions-1); err != nil {
			fmt.Fprintln(os.Stderr, err)
			return 1
		}
	}
	cancel()
	if <-ended != nil || view.Close() != nil {
		return 1
	}
	return 0
}

// hits reads the tables from outside.
type hits struct {
	*testing.T
	conn *pgx.Conn
}

func newHits(t *testing.T, address string) *hits {
	t.Helper()
	c, err := pgx.Connect(t.Context(), address)
	require.NoError(t, err)
	t.Cleanup(func() { _ = c.Close(context.Background()) })
	_, err = c.Exec(t.Context(), hitTables)
	require.NoError(t, err)
	return &hits{t, c}
}

func (h *hits) count(query string, args ...any) (n int64) {
	h.Helper()
	require.NoError(h, h.conn.QueryRow(h.Context(), query, args...).Scan(&n))
	return n
}

// exact checks I7 for any state of the marks.
func (h *hits) exact(partitions int) {
	h.Helper()
	want := make(map[int64]int64)
	for p := range partitions {
		mark := h.count("SELECT high_water_mark FROM waltz_high_water_marks WHERE partition = $1", p)
		require.Equal(h, mark+1, h.count("SELECT count(*) FROM hits WHERE part = $1", p))
		require.Equal(h, mark+1, h.count("SELECT count(*) FROM waltz_keys k JOIN waltz_high_water_marks m USING (number) WHERE partition = $1", p))
		for i := range mark + 1 {
			want[i%5] += i
		}
	}
	for row := range int64(5) {
		require.Equal(h, want[row], h.count("SELECT sum FROM sums WHERE row = $1", row), "row %d", row)
	}
	require.Zero(h, h.count("SELECT count(*) FROM waltz_dead_letters"))
}

// F10: the process is killed with SIGKILL at every stage and at random moments, again
// and again on the same database. After each time, the view must be exactly what its
// marks say. At the end, it has everything.
func TestKilledAtEveryStage(t *testing.T) {
	address := migrated(t)
	require.NoError(t, createTables(t.Context(), address))
	h := newHits(t, address)
	rng := rand.New(rand.NewPCG(1, 2))
	killed := 0
	for stage := driver.StageMarked; ; stage = (stage + 1) % (driver.StageCommitted + 1) {
		at := 1 + rng.IntN(6)
		if stage == driver.StageStatement {
			at = 1 + rng.IntN(80)
		}
		if killed >= kills() {
			at = 1 << 30
		}
		survived := killedVictim(t, address, stage, at)
		h.exact(killPartitions)
		done := h.count("SELECT count(*) FROM hits") == killTransactions*killPartitions
		if survived && killed >= kills() {
			require.True(t, done)
			break
		}
		if done { // from the beginning
			_, err := h.conn.Exec(t.Context(), "TRUNCATE hits, waltz_keys; UPDATE sums SET sum = 0; UPDATE waltz_high_water_marks SET high_water_mark = -1, epoch = epoch + 1")
			require.NoError(t, err)
		}
		if !survived {
			killed++
		}
	}
}

// kills returns how often the applier's process is killed.
func kills() int { return testrun.Size(4, 16, 1000) }

func newVictim(t *testing.T, address string, stage driver.Stage, at int, signal syscall.Signal) *exec.Cmd {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), os.Args[0])
	cmd.Env = append(os.Environ(), killURL+"="+address, fmt.Sprintf("%s=%d", killStage, stage), fmt.Sprintf("%s=%d", killAt, at), fmt.Sprintf("%s=%d", killWith, signal))
	return cmd
}

func killedVictim(t *testing.T, address string, stage driver.Stage, at int, env ...string) (survived bool) {
	t.Helper()
	cmd := newVictim(t, address, stage, at, syscall.SIGKILL)
	cmd.Env = append(cmd.Env, env...)
	out, err := cmd.CombinedOutput()
	if err == nil {
		return true
	}
	status, is := cmd.ProcessState.Sys().(syscall.WaitStatus)
	require.True(t, is && status.Signaled() && status.Signal() == syscall.SIGKILL, "%v: %s", err, out)
	// The server may still be busy with a COMMIT of another partition.
	require.NoError(t, waitFor(t.Context(), address, "SELECT count(*) = 0 FROM pg_stat_activity WHERE datname = current_database() AND application_name LIKE 'waltz %'"))
	return false
}

// F13: a process is stopped in the middle of an SQL transaction for longer than its
// leases. When the server has ended that transaction, another process goes on. When
// the first one wakes up, it must do no harm.
func TestStoppedBeyondItsLease(t *testing.T) {
	for _, stage := range []driver.Stage{driver.StageStatement, driver.StageWorked} {
		address := migrated(t) + "&idle_in_transaction_session_timeout=300"
		require.NoError(t, createTables(t.Context(), address))
		h := newHits(t, address)
		cmd := newVictim(t, address, stage, 2*pieceStatements, syscall.SIGSTOP)
		cmd.Stderr = os.Stderr
		require.NoError(t, cmd.Start())
		stopped(t, cmd.Process.Pid)
		before := h.count("SELECT count(*) FROM hits")
		require.Less(t, before, int64(killTransactions*killPartitions))

		o := applier.Options{Name: "kill", Mode: applier.ModeLease, LeaseDuration: 400 * time.Millisecond, RetryMin: 5 * time.Millisecond, RetryMax: 50 * time.Millisecond}
		view := runView(t, killLog(), address, o, applier.On(hitKind, applyHit))
		reach(t, view, killLog())
		h.exact(killPartitions)
		require.NoError(t, cmd.Process.Signal(syscall.SIGCONT))
		require.NoError(t, cmd.Wait(), "it sees that all is done")
		h.exact(killPartitions)
	}
}

// stopped waits until a process is stopped.
func stopped(t *testing.T, pid int) {
	t.Helper()
	require.Eventually(t, func() bool {
		stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
		var id int
		var name, state string
		_, scanned := fmt.Sscan(string(stat), &id, &name, &state)
		return err == nil && scanned == nil && state == "T"
	}, 30*time.Second, time.Millisecond)
}

// runView runs a view until the test's end.
func runView(t *testing.T, log applier.Log, address string, o applier.Options, handlers ...Handler) *View {
	t.Helper()
	view, err := OpenLog(t.Context(), log, address, o, handlers...)
	require.NoError(t, err)
	start(t, view)
	return view
}

// start runs a view until the test ends.
func start(t *testing.T, view *View) {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		if err := view.Run(ctx); err != nil {
			t.Error(err)
		}
	}()
	t.Cleanup(func() {
		cancel()
		<-ended
		require.NoError(t, view.Close())
	})
}
