package service_test

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/postgres"
	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/test/dbtest"
)

type crate struct {
	ID    int64 `waltz:"key"`
	Depot string
}

var (
	crates      = service.NewTable[int64, crate]("crates")
	atDepot     = service.NewGroup(crates, "depot", func(_ int64, p crate) (string, bool) { return p.Depot, true })
	crateStored = service.Apply("stored", func(w *service.Writes, p crate) { crates.Put(w, p.ID, p) }, crates)
)

// The table is renamed, so only the memory can answer.
func TestShortListsAndStaleRowsComeFromMemory(t *testing.T) {
	t.Parallel()
	s := onSQLite(t, 1)
	r := s.start(crateStored)
	for id := range int64(80) {
		r.put(crate{id, map[bool]string{true: "small", false: "large"}[id < 10]})
	}
	stale, _ := service.AllowStale(t.Context(), 0)
	count := func(ctx context.Context, depot string, limit int) (int, error) {
		page, err := atDepot.Get(ctx, r.Service, depot, service.Range[int64]{Limit: limit})
		return len(page.Entries), err
	}
	readShort := func() {
		t.Helper()
		for _, ctx := range []context.Context{t.Context(), stale} {
			n, err := count(ctx, "small", 0)
			require.NoError(t, err)
			require.Equal(t, 10, n)
			n, err = count(ctx, "large", 20)
			require.NoError(t, err)
			require.Equal(t, 20, n)
		}
		p, err := crates.Get(stale, r.Service, 3)
		require.NoError(t, err)
		require.Equal(t, "small", p.Depot)
	}
	readShort()
	n, err := count(t.Context(), "large", 0)
	require.NoError(t, err)
	require.Equal(t, 70, n)

	require.NoError(t, sqldb.Exec(t.Context(), s.address, "ALTER TABLE crates RENAME TO hidden"))

	readShort()
	_, err = count(t.Context(), "large", 0)
	require.ErrorContains(t, err, "no such table", "a long list comes from the tables")
}

// setBack takes the last crate out of the tables, as a failover would. The instance does not know that yet.
func (s site) setBack(id int64) {
	require.NoError(s.t, sqldb.Exec(s.t.Context(), s.address,
		fmt.Sprint("DELETE FROM crates WHERE id = ", id), "UPDATE waltz_high_water_marks SET high_water_mark = high_water_mark - 1"))
}

func TestAQueryNeverSeesASnapshotThatIsBehind(t *testing.T) {
	t.Parallel()
	const count = "SELECT count(*) FROM crates"
	onSystems(t, dbtest.Systems(), 1, func(t *testing.T, s site) {
		reads := map[string]func(ctx context.Context, v service.View, want int64) service.Row{
			"a query": func(ctx context.Context, v service.View, _ int64) service.Row { return v.QueryRow(ctx, count) },
		}
		if s.system == "postgresql" {
			reads["a query that fails on old rows"] = func(ctx context.Context, v service.View, want int64) service.Row {
				return v.QueryRow(ctx, "SELECT count(*) / (count(*) = $1)::int FROM crates", want)
			}
			reads["a native batch"] = func(ctx context.Context, v service.View, _ int64) service.Row {
				var b pgx.Batch
				b.Queue(count)
				return v.Native().(*postgres.Snapshot).SendBatch(ctx, &b).QueryRow()
			}
		}
		r := s.start(service.Apply("stored", func(w *service.Writes, p crate) { plainCrates.Put(w, p.ID, p) }, plainCrates))
		r.put(crate{ID: 1})
		want := int64(1)

		for name, read := range reads {
			want++
			r.put(crate{ID: want})
			s.setBack(want)

			var calls, got int64
			err := r.Read(t.Context(), func(ctx context.Context, v service.View) error {
				calls++
				return read(ctx, v, want).Scan(&got)
			})

			require.NoError(t, err, name)
			require.Equal(t, want, got, name)
			require.EqualValues(t, 1, calls, name)
		}
	})
}

var plainCrates = service.NewTable[int64, crate]("crates")

// The function may have effects, such as an HTTP response, and may read the tables through a pool of its own.
func TestTheFunctionOfAReadIsCalledOnlyWithACurrentSnapshot(t *testing.T) {
	t.Parallel()
	onSystems(t, dbtest.Systems(), 1, func(t *testing.T, s site) {
		r := s.start(service.Apply("stored", func(w *service.Writes, p crate) { plainCrates.Put(w, p.ID, p) }, plainCrates))
		r.put(crate{ID: 1}, crate{ID: 2})
		own, err := sqldb.Open(s.address)
		require.NoError(t, err)
		defer own.Close()
		s.setBack(2)

		var inOwnPool, inSnapshot int
		require.NoError(t, r.Read(t.Context(), func(ctx context.Context, v service.View) error {
			require.NoError(t, own.QueryRowContext(ctx, "SELECT count(*) FROM crates").Scan(&inOwnPool))
			r.put(crate{ID: 3})
			return v.QueryRow(ctx, "SELECT count(*) FROM crates").Scan(&inSnapshot)
		}))
		assert.Equal(t, 2, inOwnPool)
		assert.Equal(t, 2, inSnapshot, "the snapshot is older than the function's own write")

		require.NoError(t, sqldb.Exec(t.Context(), s.address, "DELETE FROM waltz_high_water_marks"))
		require.Error(t, r.Read(t.Context(), func(context.Context, service.View) error {
			t.Error("the function of a read that must fail was called")
			return nil
		}))
	})
}

// An advisory lock of the session outlasts a snapshot that is discarded.
func TestTheFirstQueryOfAReadRunsOnce(t *testing.T) {
	t.Parallel()
	s := newSite(t, "postgresql", 1)
	r := s.start(service.Apply("stored", func(w *service.Writes, p crate) { plainCrates.Put(w, p.ID, p) }, plainCrates))
	r.put(crate{ID: 1})
	s.setBack(1)

	var locked bool
	require.NoError(t, r.Read(t.Context(), func(ctx context.Context, v service.View) error {
		if err := v.QueryRow(ctx, "SELECT pg_try_advisory_lock(7)").Scan(&locked); err != nil {
			return err
		}
		return v.QueryRow(ctx, "SELECT pg_advisory_unlock(7)").Scan(new(bool))
	}))

	require.True(t, locked)
	require.Empty(t, r.rows(1, "SELECT pid FROM pg_locks WHERE locktype = 'advisory' AND classid = 0 AND objid = 7"))
}

// The server refuses a prepared statement whose result has changed. The connection must recover from that.
func TestAQueryWorksAgainAfterItsTableHasGainedAColumn(t *testing.T) {
	t.Parallel()
	s := newSite(t, "postgresql", 1)
	s.after([]service.Event{crateStored}, crate{ID: 1})
	require.NoError(t, sqldb.Exec(t.Context(), s.address, "CREATE TABLE depots (name text)"))
	r := s.version(2).start(crateStored)
	list := func() error {
		return r.Read(t.Context(), func(ctx context.Context, v service.View) error {
			rows, err := v.Query(ctx, "SELECT * FROM depots")
			if err == nil {
				_, err = linesOf(rows, 0)
			}
			return err
		})
	}
	require.NoError(t, list())

	require.NoError(t, sqldb.Exec(t.Context(), s.address, "ALTER TABLE depots ADD city text"))

	// Only one connection has prepared the query.
	failures := 0
	for range 20 {
		if list() != nil {
			failures++
		}
	}
	require.LessOrEqual(t, failures, 1)
}

// The second event waits for its batch, so the memory is ahead of the tables.
func TestAStaleQueryDoesNotGoBackBehindAStaleGet(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := onSQLite(t, 1).start(crateStored)
		time.Sleep(2 * time.Second)
		for _, depot := range []string{"old", "new"} {
			_, err := r.Decide(t.Context(), "", func(d *service.Decision) error { return d.Put(crate{1, depot}) })
			require.NoError(t, err)
			_, err = crates.Get(t.Context(), r.Service, 1)
			require.NoError(t, err)
			synctest.Wait()
		}
		stale, _ := service.AllowStale(t.Context(), 0)

		got, err := crates.Get(stale, r.Service, 1)
		require.NoError(t, err)
		var queried string
		require.NoError(t, r.Read(stale, func(ctx context.Context, v service.View) error {
			return v.QueryRow(ctx, "SELECT depot FROM crates").Scan(&queried)
		}))

		require.Equal(t, "new", got.Depot)
		require.Equal(t, "new", queried)
	})
}
