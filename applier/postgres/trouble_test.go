package postgres

import (
	"context"
	"errors"
	"runtime"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/appliertest"
	"github.com/waltz-log/waltz/internal/lab/torture/tcplink"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/killtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/internal/viewtuning"
	"github.com/waltz-log/waltz/waltz"
)

func quick() applier.Options {
	return applier.Options{Name: "kill", Policy: applier.PolicyDeadLetter, BatchTransactionsMax: 20, Internal: viewtuning.Options{RetryMin: 2 * time.Millisecond, RetryMax: 100 * time.Millisecond}}
}

func reach(t *testing.T, view *View, log *appliertest.Log) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Duration(testrun.Size(2, 2, 60))*time.Minute) // after an outage there is much to do
	defer cancel()
	for p := range log.Partitions() {
		end, err := log.HighWaterMark(ctx, waltz.Partition(p))
		require.NoError(t, err)
		require.NoError(t, view.WaitFor(ctx, waltz.Partition(p), end))
	}
}

// The connection is cut at each moment of COMMIT. Nothing may be lost or applied
// twice, and the applier finds out whether the transaction was committed.
func TestCutInCommit(t *testing.T) {
	address := migrated(t)
	h := newHits(t, address)
	proxy := dbtest.NewProxy(t, address)
	log := appliertest.NewLog("cut", 1)
	var unknown atomic.Int32
	o := quick()
	o.Internal.NoGuards = true // they commit what they have learned, and might take a batch's cut
	o.Hooks.Retrying = func(_ waltz.Partition, f applier.Fault, _ time.Duration) {
		if f.Class == applier.ClassUnknown {
			unknown.Add(1)
		}
	}
	view := runView(t, log, proxy.URL(), o, applier.On(killtest.HitKind, kills.ApplyHit))
	appendHits(log, 0, 1)
	reach(t, view, log) // so that only batches are committed from now on, and nothing of the start
	n := 1
	for round := range testrun.Size(2, 4, 4) {
		for _, moment := range []tcplink.Moment{tcplink.BeforeSent, tcplink.InFlight, tcplink.Answered} {
			cut := proxy.CutAt(moment, "COMMIT\x00") // not READ COMMITTED
			appendHits(log, n, 30)
			n += 30
			<-cut
			reach(t, view, log)
			h.exact(1)
		}
		// The database shows a commit before the applier hears that its connection is gone.
		require.Eventually(t, func() bool { return unknown.Load() >= int32(3*(round+1)) }, time.Minute, time.Millisecond)
	}
}

// Connections are cut all the time, at any place.
func TestCutAnywhere(t *testing.T) {
	address := migrated(t)
	h := newHits(t, address)
	proxy := dbtest.NewProxy(t, address)
	log := appliertest.NewLog("cut", 3)
	cuts := testrun.Size(8, 20, 20)
	appendHits(log, 0, 100*cuts)
	o := quick()
	var applied atomic.Int32
	o.Hooks.Applied = func(waltz.Partition, int, waltz.ID, time.Duration) {
		if n := applied.Add(1); n%7 == 0 && int(n) < 7*cuts {
			proxy.Cut()
		}
	}
	view := runView(t, log, proxy.URL(), o, applier.On(killtest.HitKind, kills.ApplyHit))
	reach(t, view, log)
	h.exact(3)
}

// The server is killed under load and started again, three times.
// There must be no dead letter, and the view goes on by itself.
func TestServerKilledUnderLoad(t *testing.T) {
	pg := servers.PostgreSQL(t)
	address := migrated(t)
	h := newHits(t, address)
	log := appliertest.NewLog("down", 3)
	o := quick()
	moved := make(chan struct{}, 1)
	o.Hooks.Applied = func(waltz.Partition, int, waltz.ID, time.Duration) {
		select {
		case moved <- struct{}{}:
		default:
		}
	}
	view := runView(t, log, address, o, applier.On(killtest.HitKind, kills.ApplyHit))
	n, more := 0, testrun.Size(500, 1000, 1000)
	for range testrun.Size(2, 3, 50) {
		appendHits(log, n, more)
		n += more
		<-moved
		require.NoError(t, pg.Kill())
		require.Eventually(t, func() bool {
			s := view.Status()[0]
			return s.State == applier.StateRetrying && !s.Since.IsZero() && s.Retries > 2
		}, 30*time.Second, time.Millisecond)
		require.NoError(t, pg.Start())
		reach(t, view, log)
		h.exact(3)
	}
}

// The server is away while the log grows. Memory must not grow, and the status
// must show the trouble. When the server is back, the view soon catches up.
func TestServerAway(t *testing.T) {
	pg := servers.PostgreSQL(t)
	address := migrated(t)
	h := newHits(t, address)
	log := appliertest.NewLog("away", 3)
	o := quick()
	o.Internal.RetryMax = time.Second
	view := runView(t, log, address, o, applier.On(killtest.HitKind, kills.ApplyHit))
	appendHits(log, 0, 100)
	reach(t, view, log)
	require.NoError(t, pg.Kill())
	many := testrun.Size(500, 10_000, 10_000)
	appendHits(log, 100, many)
	heap := func() uint64 {
		runtime.GC()
		var m runtime.MemStats
		runtime.ReadMemStats(&m)
		return m.HeapAlloc
	}
	retrying := func() bool { return view.Status()[0].State == applier.StateRetrying && view.Status()[0].Retries > 3 }
	require.Eventually(t, retrying, time.Minute, 10*time.Millisecond)
	before, since := heap(), view.Status()[0].Since
	away := time.After(time.Duration(testrun.Size(1, 2, 600)) * time.Second)
	for n := 100 + many; ; n += 100 {
		appendHits(log, n, 100) // which the test's log holds in memory, 300 transactions of about 200 bytes
		select {
		case <-away:
			require.Less(t, heap(), before+uint64(n)*3*300+32<<20)
			require.Equal(t, since, view.Status()[0].Since, "one outage, one time")
			require.NoError(t, pg.Start())
			reach(t, view, log)
			h.exact(3)
			return
		case <-time.After(100 * time.Millisecond):
		}
	}
}

// A batch has no deadline, so it waits for a server that stops answering, and the status shows the
// lag. A new connection has a limit: with it, the applier notices the trouble and reports it.
func TestServerPaused(t *testing.T) {
	pg := servers.PostgreSQL(t)
	address := migrated(t)
	h := newHits(t, address)
	proxy := dbtest.NewProxy(t, address+"&connect_timeout=2")
	log := appliertest.NewLog("paused", 1)
	view := runView(t, log, proxy.URL(), quick(), applier.On(killtest.HitKind, kills.ApplyHit))
	pause := func(next int) {
		reach(t, view, log)
		require.NoError(t, pg.Pause())
		appendHits(log, next, 100)
		require.Eventually(t, func() bool { return view.Status()[0].LogMark >= waltz.ID(next) }, time.Minute, time.Millisecond)
		require.Equal(t, waltz.ID(next-1), view.Status()[0].HighWaterMark)
	}
	defer func() { require.NoError(t, pg.Resume()) }() // other tests share the server
	appendHits(log, 0, 100)

	pause(100)
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	require.ErrorIs(t, view.WaitFor(ctx, 0, 199), context.DeadlineExceeded)
	require.NoError(t, pg.Resume())

	pause(200)
	proxy.Cut()
	require.Eventually(t, func() bool {
		s := view.Status()[0]
		return s.State == applier.StateRetrying && errors.Is(s.Err, context.DeadlineExceeded)
	}, time.Minute, time.Millisecond, "the status must show the timeout")
	require.NoError(t, pg.Resume())
	reach(t, view, log)
	h.exact(1)
}

// A deadlock hits the view, and the server returns errors that can happen at any
// time. All of them pass, and nothing becomes a dead letter.
func TestTroubleThatPasses(t *testing.T) {
	address := migrated(t)
	h := newHits(t, address)
	_, err := h.db.ExecContext(t.Context(), `CREATE SEQUENCE tries; CREATE FUNCTION trouble() RETURNS trigger LANGUAGE plpgsql AS $$
		DECLARE codes text[] := ARRAY['40001', '40P01', '53100', '53200', '55P03', '57014', '25006', '58030']; n bigint := nextval('tries');
		BEGIN IF n <= 16 THEN RAISE EXCEPTION 'made by the test' USING ERRCODE = codes[1 + n % 8]; END IF; RETURN NEW; END$$;
		CREATE TRIGGER trouble BEFORE INSERT ON hits FOR EACH ROW EXECUTE FUNCTION trouble()`)
	require.NoError(t, err)
	log := appliertest.NewLog("trouble", 1)
	appendHits(log, 0, 100)
	view := runView(t, log, address, quick(), applier.On(killtest.HitKind, kills.ApplyHit))
	reach(t, view, log)
	h.exact(1)
	// After 53200, 55P03 and 57014 the view may try a smaller batch instead of the same one.
	require.GreaterOrEqual(t, view.Status()[0].Retries, uint64(10))
}

func TestDeadlockVictim(t *testing.T) {
	address := migrated(t)
	h := newHits(t, address)
	other := connect(t, address)
	_, err := other.Exec(t.Context(), "SET deadlock_timeout = '1h'") // it never finds out by itself
	require.NoError(t, err)
	begin := func(query string) {
		_, err := other.Exec(t.Context(), query)
		require.NoError(t, err)
	}
	begin("BEGIN")
	begin("UPDATE sums SET sum = sum WHERE slot = 4")
	log := appliertest.NewLog("deadlock", 1)
	appendHits(log, 0, 20) // takes rows 0 to 4 in order
	o := quick()
	o.Internal.NoGuards = true // they wait for the batch's lock, and only the batch may wait here
	victim := make(chan applier.Fault, 100)
	o.Hooks.Retrying = func(_ waltz.Partition, f applier.Fault, _ time.Duration) { victim <- f }
	view := runView(t, log, address, o, applier.On(killtest.HitKind, kills.ApplyHit))
	require.NoError(t, waitFor(t.Context(), address, "SELECT count(*) > 0 FROM pg_stat_activity WHERE wait_event_type = 'Lock' AND datname = current_database()"))
	begin("UPDATE sums SET sum = sum WHERE slot = 0")
	f := <-victim
	require.Equal(t, "40P01", f.Code)
	require.Equal(t, applier.ClassRetry, f.Class)
	begin("COMMIT")
	reach(t, view, log)
	h.exact(1)
}

// An instance waits too long for the mark's row. That is not trouble: another
// instance is working.
func TestMarkLockedByAnother(t *testing.T) {
	address := migrated(t) + "&lock_timeout=50"
	h := newHits(t, address)
	log := appliertest.NewLog("locked", 1)
	o := quick()
	lost := make(chan waltz.ID, 1)
	o.Hooks.Lost = func(_ waltz.Partition, mark waltz.ID) {
		select {
		case lost <- mark:
		default:
		}
	}
	view := runView(t, log, address, o, applier.On(killtest.HitKind, kills.ApplyHit))
	other := connect(t, address)
	_, err := other.Exec(t.Context(), "BEGIN; SELECT * FROM waltz_high_water_marks FOR UPDATE")
	require.NoError(t, err)
	appendHits(log, 0, 20)
	require.Equal(t, waltz.None, <-lost)
	require.Zero(t, view.Status()[0].Retries)
	_, err = other.Exec(t.Context(), "COMMIT")
	require.NoError(t, err)
	reach(t, view, log)
	h.exact(1)
}

// A table is changed while the view runs. Its statements must be prepared again.
func TestAlteredTable(t *testing.T) {
	address := migrated(t)
	h := newHits(t, address)
	log := appliertest.NewLog("altered", 1)
	view := runView(t, log, address, quick(), applier.On(killtest.HitKind, func(ctx context.Context, tx *Tx, r waltz.Record[killtest.Hit]) error {
		if err := tx.Queue(ctx, "INSERT INTO hits VALUES ($1, $2) RETURNING *", int(r.Partition), int64(r.ID)); err != nil {
			return err
		}
		var row int64
		return tx.QueryRow(ctx, "UPDATE sums SET sum = sum + $1 WHERE slot = $2 RETURNING sums.*", r.Value.Add, r.Value.Row).Scan(&row, nil)
	}))
	for i, change := range []string{"", "ALTER TABLE hits ADD COLUMN note text", "ALTER TABLE hits ALTER COLUMN part TYPE bigint", "ALTER TABLE sums ALTER COLUMN sum TYPE numeric"} {
		_, err := h.db.ExecContext(t.Context(), change)
		require.NoError(t, err)
		appendHits(log, 20*i, 20)
		reach(t, view, log)
		h.exact(1)
	}
}
