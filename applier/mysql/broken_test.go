package mysql

import (
	"bytes"
	"context"
	"log/slog"
	"sync"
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

// The connection is cut during COMMIT. The applier reads from the mark whether
// the transaction was committed. Nothing may be lost or applied twice.
func TestConnectionCutDuringCommit(t *testing.T) {
	end := testrun.Size(100, 100, 10_000)
	for moment, name := range map[tcplink.Moment]string{tcplink.BeforeSent: "before it is sent", tcplink.InFlight: "in flight", tcplink.Answered: "answered"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			url := servers.MariaDB(t).NewDatabase(t)
			db := migrated(t, url)
			killtest.HitTables(t, db)
			proxy := dbtest.NewProxy(t, url)
			var out logged
			log := killtest.HitLog(1, 10)
			v := run(t, log, proxy.URL()+"?ssl-mode=DISABLED", applier.Options{Logger: slog.New(slog.NewTextHandler(&out, nil))})
			v.wait(0, 9)
			for i := 10; i < end; i += 10 {
				cut := proxy.CutAt(moment, commit)
				killtest.AppendHits(log, 0, i, i+10)
				<-cut
				v.wait(0, i+9)
			}
			require.Equal(t, []int64{int64(end - 1)}, killtest.ExactHits(t, db, 1))
			require.Contains(t, out.String(), "outcome of a commit was unknown", "%s", out.String())
			if moment == tcplink.Answered {
				require.Contains(t, out.String(), "it is in the database")
			}
			if moment == tcplink.BeforeSent {
				require.Contains(t, out.String(), "it is not in the database")
			}
		})
	}
}

// A connection that is cut at any other place is replaced.
func TestConnectionCutAnywhere(t *testing.T) {
	url := servers.MariaDB(t).NewDatabase(t)
	db := migrated(t, url)
	killtest.HitTables(t, db)
	proxy := dbtest.NewProxy(t, url)
	log := killtest.HitLog(1, 10)
	v := run(t, log, proxy.URL()+"?ssl-mode=DISABLED", applier.Options{Policy: applier.PolicyDeadLetter})
	v.wait(0, 9)
	end := 10
	for _, text := range []string{"START TRANSACTION", "UPDATE waltz_high_water_marks", "SAVEPOINT waltz_step", "INSERT INTO hits", "UPDATE sums", "INSERT INTO `waltz_keys`", "RELEASE SAVEPOINT"} {
		for _, moment := range []tcplink.Moment{tcplink.BeforeSent, tcplink.InFlight, tcplink.Answered} {
			cut := proxy.CutAt(moment, text)
			killtest.AppendHits(log, 0, end, end+5)
			end += 5
			<-cut
			v.wait(0, end-1)
		}
	}
	killtest.ExactHits(t, db, 1)
	require.Zero(t, v.Status()[0].Open)
	require.GreaterOrEqual(t, v.Status()[0].Retries, uint64(10))
}

type logged struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (l *logged) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(p)
}

func (l *logged) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.String()
}

// away keeps a database away for some time: 10 minutes in the long form of the tests,
// and not at all otherwise.
func away() {
	if testrun.Soak() {
		<-time.After(10 * time.Minute)
	}
}

// The database is killed under load, stays away for a while, and comes back.
// Everything must be applied once, and nothing may become a dead letter.
func TestDatabaseKilledUnderLoad(t *testing.T) {
	testrun.Long(t)
	server := servers.MariaDB(t)
	url := server.NewDatabase(t)
	db := migrated(t, url)
	killtest.HitTables(t, db)
	const partitions = 4
	log := appliertest.NewLog("hits", partitions)
	v := run(t, log, url, applier.Options{Policy: applier.PolicyDeadLetter, BatchTransactionsMax: 20})
	end, many := 0, testrun.Size(500, 1500, 1500)
	for range testrun.Size(2, 3, 3) {
		for p := range partitions {
			killtest.AppendHits(log, waltz.Partition(p), end, end+many)
		}
		end += many
		v.wait(0, end-many+100)
		require.NoError(t, server.Kill())
		for p := range partitions {
			killtest.AppendHits(log, waltz.Partition(p), end, end+100)
		}
		end += 100
		require.Eventually(t, func() bool {
			for _, s := range v.Status() {
				if s.State != applier.StateRetrying || s.Fault.Class == applier.ClassData || s.Since.IsZero() {
					return false
				}
			}
			return true
		}, patience, time.Millisecond, "%+v", v.Status())
		away()
		require.NoError(t, server.Start())
		for p := range partitions {
			v.wait(waltz.Partition(p), end-1)
		}
		killtest.ExactHits(t, db, partitions)
	}
	for _, s := range v.Status() {
		require.Zero(t, s.Open)
		require.Equal(t, uint64(end), s.Applied, "each was applied once")
	}
}

// A server does not answer for a while. Everything waits, and nothing is lost. Calls
// that wait for it end with their context.
func TestDatabasePaused(t *testing.T) {
	server := servers.MariaDB(t)
	url := server.NewDatabase(t)
	db := migrated(t, url)
	killtest.HitTables(t, db)
	log := killtest.HitLog(1, 10)
	v := run(t, log, url, applier.Options{Internal: viewtuning.Options{StopGrace: 50 * time.Millisecond}})
	v.wait(0, 9)
	require.NoError(t, server.Pause())
	killtest.AppendHits(log, 0, 10, 20)
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	require.ErrorIs(t, v.WaitFor(ctx, 0, 19), context.DeadlineExceeded)
	v.cancel() // a batch that is under way is cut off after its grace
	require.NoError(t, <-v.ended)
	require.NoError(t, server.Resume())
	again := run(t, log, url, applier.Options{})
	again.wait(0, 19)
	killtest.ExactHits(t, db, 1)
}
