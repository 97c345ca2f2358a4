package postgres

import (
	"context"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/killtest"
	"github.com/waltz-log/waltz/internal/viewtuning"
)

var kills = killtest.Database[*Tx, *Snapshot]{
	New:  func(t *testing.T) string { return servers.PostgreSQL(t).NewDatabase(t) },
	Open: Open, OpenLog: OpenLog, OpenDB: OpenDB,
	Exec: func(ctx context.Context, tx *Tx, query string, args ...any) error {
		for i := range args {
			query = strings.Replace(query, "?", "$"+strconv.Itoa(i+1), 1)
		}
		if strings.HasPrefix(query, "INSERT") {
			_, err := tx.Exec(ctx, query, args...) // a process that is killed guesses its tag
			return err
		}
		return tx.Queue(ctx, query, args...) // so errors come late
	},
	Scan: func(ctx context.Context, s *Snapshot, query string, n *int64) error {
		return s.QueryRow(ctx, query).Scan(n)
	},
	Serial: "bigint GENERATED ALWAYS AS IDENTITY",
	Others: "SELECT count(*) FROM pg_stat_activity WHERE datname = current_database() AND backend_type = 'client backend' AND pid <> pg_backend_pid()",
}

func TestKilledAtEveryStage(t *testing.T) { kills.KilledAtEveryStage(t) }

func TestKilledWithLetters(t *testing.T) { kills.KilledWithLetters(t) }

func TestContextsOnTheRealLog(t *testing.T) { kills.ContextsOnTheRealLog(t) }

func TestLazyContexts(t *testing.T) {
	t.Run("direct", kills.LazyContexts)

	pooled := kills
	pooled.New = func(t *testing.T) string {
		return through(t, kills.New(t), dbtest.PgBouncer(t, servers.PostgreSQL(t), "transaction").Addr())
	}
	t.Run("pooled", pooled.LazyContexts)
}

// A process is stopped in the middle of an SQL transaction for longer than its
// leases. When the server has ended that transaction, another process goes on. When
// the first one wakes up, it must do no harm.
func TestStoppedBeyondItsLease(t *testing.T) {
	for _, stage := range []driver.Stage{driver.StageStatement, driver.StageWorked} {
		address := migrated(t) + "&idle_in_transaction_session_timeout=300"
		require.NoError(t, createTables(t.Context(), address))
		h := newHits(t, address)
		// The batch is so large that some of its statements were sent.
		v := killtest.Victim{Address: address, Stage: stage, At: 1, Statements: 2 * pieceStatements, BatchMax: killtest.Transactions, Lease: 400 * time.Millisecond}
		resume := killtest.Pause(t, v)
		before := h.count("SELECT count(*) FROM hits")
		require.Less(t, before, int64(killtest.Transactions*killtest.Partitions))

		o := applier.Options{Name: "hits", Mode: applier.ModeLease, LeaseDuration: v.Lease, Internal: viewtuning.Options{RetryMin: 5 * time.Millisecond, RetryMax: 50 * time.Millisecond}}
		log := killtest.HitLog(killtest.Partitions, killtest.Transactions)
		view := runView(t, log, address, o, applier.On(killtest.HitKind, kills.ApplyHit))
		reach(t, view, log)
		h.exact(killtest.Partitions)
		resume() // it sees that all is done
		h.exact(killtest.Partitions)
	}
}
