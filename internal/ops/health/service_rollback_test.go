package health

import (
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/internal/ops/servicedb"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/test/poll"
	"github.com/waltz-log/waltz/internal/test/testrun"
)

func TestAfterARollbackTheVersionThatServesIsJudged(t *testing.T) {
	t.Parallel()
	for _, prefix := range []string{"", "current_"} {
		t.Run("prefix="+prefix, func(t *testing.T) {
			if prefix != "" {
				testrun.Long(t) // the names return after some seconds
			}
			t.Parallel()
			db := "sqlite://" + filepath.Join(t.TempDir(), "shop.db")
			w := newWorld(t, embedded.Options{}, Source{DB: db})
			options := func(version int) service.Options {
				return service.Options{Name: "shop", Log: w.address, Database: sqlite.At(db), Version: version, ReaderPrefix: prefix}
			}
			old := w.openShop(options(1), new(atomic.Bool), time.Hour)
			old.order(t, 1)
			next := w.openShop(options(2), new(atomic.Bool), time.Hour)
			w.await(PartServices, OK, "2 instances")
			poll.Eventually(t, func() bool {
				found, err := servicedb.Find(t.Context(), db)
				return err == nil && found.Versions[1].Active
			}, patience, often)

			next.stop()

			// If the last heartbeat of version 2 was not written in time, its earlier one must expire.
			w.await(PartServices, OK, "1 instance")
			poll.Eventually(t, func() bool {
				found, err := servicedb.Find(t.Context(), db)
				return err == nil && found.Versions[0].Active
			}, patience, often)
			found, err := servicedb.Find(t.Context(), db)
			require.NoError(t, err)
			_, err = servicedb.Drop(t.Context(), db, &found.Versions[0], servicedb.DropOptions{DryRun: true})
			require.ErrorIs(t, err, servicedb.ErrActive)

			orders := service.NewTable[int64, order]("orders")
			plan, err := service.Plan(t.Context(), options(3), service.Apply("ordered", func(w *service.Writes, v order) { orders.Put(w, v.ID, v) }, orders))
			require.NoError(t, err)
			require.Equal(t, 1, plan.ServingVersion)

			require.NoError(t, sqldb.Exec(t.Context(), db, "CREATE UNIQUE INDEX one_order ON orders (id > 0)"))
			old.order(t, 2)
			w.await(PartViews, Bad, "dead letter")

			// If version 2 was only restarting, it must not be dropped either.
			restart := `UPDATE waltz_heartbeats SET state = '{"release":"v0.9.0","starting":true}', beat_at = ` + sqldialect.SQLite.Now()
			require.NoError(t, sqldb.Exec(t.Context(), found.Versions[1].Place.Address, restart))
			_, err = servicedb.Drop(t.Context(), db, &found.Versions[1], servicedb.DropOptions{DryRun: true})
			require.ErrorIs(t, err, servicedb.ErrWritten)
		})
	}
}
