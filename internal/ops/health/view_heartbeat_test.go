package health

import (
	"context"
	"fmt"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/mysql"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/poll"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

// The start of an applier refuses a higher version on the same tables.
func TestALowLevelViewThatIsAheadNeedsNewTables(t *testing.T) {
	t.Parallel()
	db := "sqlite://" + filepath.Join(t.TempDir(), "stock.db")
	w := newWorld(t, embedded.Options{}, Source{DB: db})
	view, err := sqlite.Open(t.Context(), w.client, db, applier.Options{Name: "stock"})
	require.NoError(t, err)
	require.NoError(t, view.Close())
	require.NoError(t, sqldb.Exec(t.Context(), db, "UPDATE waltz_high_water_marks SET high_water_mark = 5, stamp = 1"))

	w.await(PartViews, Bad, "Rebuild it in a new schema or database")
	check := "waltz view check --db " + db + " --view stock"
	w.await(PartViews, Bad, check)

	require.NoError(t, sqldb.Exec(t.Context(), db, "UPDATE waltz_high_water_marks SET log_id = 'other'"))
	require.Contains(t, partOf(w.await(PartViews, Unknown, "another log"), PartViews).Findings[0].Command, check)
}

func TestATableWithoutTransactionsIsARisk(t *testing.T) {
	t.Parallel()
	testrun.Also(testrun.OnMySQL)
	db := dbtest.MariaDB(t).NewDatabase(t)
	w := newWorld(t, embedded.Options{}, Source{DB: db})
	view, err := mysql.Open(t.Context(), w.client, db, applier.Options{Name: "stock"})
	require.NoError(t, err)
	require.NoError(t, view.Close())

	require.NoError(t, sqldb.Exec(t.Context(), db, "CREATE TABLE totals (cents bigint) ENGINE=MyISAM"))
	require.NoError(t, sqldb.Exec(t.Context(), db, "CREATE TABLE visits (n bigint) ENGINE=MEMORY"))
	require.Contains(t, fmt.Sprint(w.now().Risks), "totals (MyISAM), visits (MEMORY)")

	require.NoError(t, sqldb.Exec(t.Context(), db, "ALTER TABLE totals ENGINE=InnoDB"))
	require.NotContains(t, fmt.Sprint(w.now().Risks), "totals")
}

func TestALowLevelViewLeavesHeartbeats(t *testing.T) {
	t.Parallel()
	db := "sqlite://" + filepath.Join(t.TempDir(), "stock.db")
	w := newWorld(t, embedded.Options{}, Source{DB: db})
	start := func(o applier.Options) (stop func()) {
		o.Name = "stock"
		view, err := sqlite.Open(t.Context(), w.client, db, o)
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, view.Close()) })
		return background(t, func(ctx context.Context) { _ = view.Run(ctx) })
	}
	crash := func() error {
		return sqldb.Exec(t.Context(), db, "UPDATE waltz_heartbeats SET state = '{}', beat_at = beat_at - 60000")
	}

	start(applier.Options{})()
	require.Contains(t, fmt.Sprint(w.now().Risks), "No process is known")

	require.NoError(t, crash())
	w.await(PartViews, Bad, "has not reported for")

	defer start(applier.Options{})()
	poll.Eventually(t, func() bool { return len(partOf(w.now(), PartViews).Findings) == 0 }, patience, often)
}
