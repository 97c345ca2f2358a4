package mysql

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/internal/test/killtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

var kills = killtest.Database[*Tx, *Snapshot]{
	New:  func(t *testing.T) string { return servers.MariaDB(t).NewDatabase(t) },
	Open: Open, OpenLog: OpenLog, OpenDB: OpenDB,
	Exec: func(ctx context.Context, tx *Tx, query string, args ...any) error {
		_, err := tx.ExecContext(ctx, query, args...)
		return err
	},
	Scan: func(ctx context.Context, s *Snapshot, query string, n *int64) error {
		return s.QueryRowContext(ctx, query).Scan(n)
	},
	Serial: "bigint AUTO_INCREMENT",
	Others: "SELECT count(*) FROM information_schema.processlist WHERE db = database() AND id <> connection_id()",
}

func TestKilledAtEveryStage(t *testing.T) { kills.KilledAtEveryStage(t) }

func TestKilledWithLetters(t *testing.T) { kills.KilledWithLetters(t) }

func TestContextsOnTheRealLog(t *testing.T) { kills.ContextsOnTheRealLog(t) }

func TestLazyContexts(t *testing.T) { kills.LazyContexts(t) }

// An instance with a lease is stopped in the middle of an SQL transaction for
// longer than the lease. The server releases its locks, and another instance goes on.
// When the first one wakes up, it must do no harm.
func TestStoppedLongerThanTheLease(t *testing.T) {
	testrun.Long(t)
	url := servers.MariaDB(t).NewDatabase(t)
	db := migrated(t, url)
	killtest.HitTables(t, db)
	stages := []driver.Stage{driver.StageStatement, driver.StageCommitted}
	if testrun.Soak() {
		stages = slices.Repeat(append(stages, driver.StageMarked, driver.StageWorked), 50)
	}
	for _, stage := range stages {
		resume := killtest.Pause(t, killtest.Victim{Address: url, Stage: stage, At: 20, Lease: time.Second})
		before := killtest.ExactHits(t, db, killtest.Partitions)

		require.NoError(t, kills.Apply(t.Context(), killtest.Victim{Address: url, Lease: time.Second, BatchMax: 50}))
		for p, mark := range killtest.ExactHits(t, db, killtest.Partitions) {
			require.Equal(t, int64(killtest.Transactions-1), mark)
			require.Less(t, before[p], mark)
		}
		resume()
		killtest.ExactHits(t, db, killtest.Partitions)
		killtest.ForgetHits(t, db)
	}
}
