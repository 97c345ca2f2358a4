package pgmeta

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/pglog/logdb"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/metadata"
	"github.com/waltz-log/waltz/metadata/metadatatest"
)

var servers dbtest.Servers

func TestMain(m *testing.M) { os.Exit(servers.Run(m)) }

func open(t *testing.T, address string) *logdb.DB {
	db, err := logdb.Open(t.Context(), address, logdb.Options{Create: true})
	require.NoError(t, err)
	t.Cleanup(db.Close)
	return db
}

func exec(t *testing.T, db *logdb.DB, statements string) {
	_, err := db.Pool().Exec(t.Context(), db.SQL(statements))
	require.NoError(t, err)
}

// store returns a store whose leases don't expire by themselves.
func store(t *testing.T, db *logdb.DB, period time.Duration) *Store {
	s := newStore(db, period, time.Hour)
	t.Cleanup(func() { s.Close() })
	return s
}

func TestConformance(t *testing.T) {
	const period = 10 * time.Millisecond
	server := servers.PostgreSQL(t)
	for name, front := range map[string]*dbtest.Server{"direct": server, "pooled": dbtest.PgBouncer(t, server, "transaction")} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			direct := server.NewDatabase(t)
			admin := open(t, direct)
			exec(t, admin, `CREATE PUBLICATION everything FOR ALL TABLES; DO $$ BEGIN
				EXECUTE format('ALTER DATABASE %I SET default_transaction_isolation = serializable', current_database()); END $$`)
			address := strings.Replace(direct, server.Addr(), front.Addr(), 1)
			db := open(t, address)
			metadatatest.Run(t, func(t *testing.T) metadatatest.Tree {
				exec(t, admin, "DELETE FROM {schema}.metadata; DELETE FROM {schema}.leases")
				var last *Store
				return metadatatest.Tree{
					Session: func(t *testing.T) metadata.Store {
						last = store(t, db, period)
						return last
					},
					Reopen: func(t *testing.T) metadata.Store {
						last.Close()
						return store(t, db, period)
					},
					Fragile: func(t *testing.T) (metadata.Store, func(), func()) {
						proxy := dbtest.NewProxy(t, address)
						return newStore(open(t, proxy.URL()), period, 200*time.Millisecond), proxy.Refuse, proxy.Accept
					},
				}
			})
		})
	}
}

// These stores poll only when the test says so.
func TestPolls(t *testing.T) {
	ctx := t.Context()
	db := open(t, servers.PostgreSQL(t).NewDatabase(t))
	s := store(t, db, time.Hour)
	signals, err := s.Watch(ctx, "dir")
	require.NoError(t, err)
	signaled := func() bool {
		select {
		case <-signals:
		default:
		}
		_, err := s.leases.refreshLocked(ctx)
		require.NoError(t, err)
		return len(signals) > 0
	}
	set := func(key string) metadata.Version {
		version, err := s.Set(ctx, key, []byte("v"), metadata.Absent)
		require.NoError(t, err)
		return version
	}
	announce := func(s *Store) {
		_, err := s.Announce(ctx, "dir/live", []byte("v"), metadata.Absent)
		require.NoError(t, err)
	}

	t.Run("a lost history", func(t *testing.T) {
		lost := set("dir/k")
		require.Len(t, signals, 1, "its own write")
		require.True(t, signaled())
		exec(t, db, "DELETE FROM {schema}.metadata; DELETE FROM {schema}.metadata_changes WHERE number > 0")
		set("other")
		require.True(t, signaled())
		set("dirt")
		require.False(t, signaled())
		set("dir/k")
		require.ErrorIs(t, s.Delete(ctx, "dir/k", lost), metadata.ErrVersion)
		require.True(t, signaled())
	})
	t.Run("a key comes and goes between two polls", func(t *testing.T) {
		other := store(t, db, time.Hour)
		announce(other)
		_, err := s.List(ctx, "dir")
		require.NoError(t, err)
		other.Close()
		require.True(t, signaled())
		require.False(t, signaled())
	})
	t.Run("the next poll is at an expiry", func(t *testing.T) {
		announce(store(t, db, time.Hour))
		exec(t, db, "UPDATE {schema}.leases SET expires = now() + '1 minute'")
		pause, err := s.leases.refreshLocked(ctx)
		require.NoError(t, err)
		require.LessOrEqual(t, pause, time.Minute)
	})
	t.Run("leases grow only while polls keep being late", func(t *testing.T) {
		l := newLeases(db, s.watches, pollPeriod, leaseTime)
		_, err := l.announce(ctx, "slow", []byte("v"), metadata.Absent)
		require.NoError(t, err)
		late := func() {
			for i := range l.polls {
				l.polls[i] = l.polls[i].Add(-time.Minute)
			}
			_, err := l.refreshLocked(ctx)
			require.NoError(t, err)
		}
		late()
		late()
		require.Equal(t, leaseTime, l.termLocked())
		late()
		before := time.Now()
		late()
		var expires time.Time
		require.NoError(t, db.Pool().QueryRow(ctx, db.SQL("SELECT max(expires) FROM {schema}.leases WHERE key = 'slow'")).Scan(&expires))
		require.Greater(t, expires.Sub(before), termMax)
	})
	t.Run("old rows cost nothing", func(t *testing.T) {
		exec(t, db, "TRUNCATE {schema}.leases; ANALYZE {schema}.leases, {schema}.metadata_changes")
		announce(s)
		pages := func() float64 {
			var plans []struct{ Plan map[string]any }
			batch := &pgx.Batch{}
			for range 2 { // the first one may plan
				batch.Queue(db.SQL("EXPLAIN (ANALYZE, BUFFERS, FORMAT JSON) SELECT FROM {schema}.metadata_poll($1, '1h', 0, 1), {schema}.metadata_read('a', 'z')"),
					s.leases.holder).QueryRow(func(row pgx.Row) error { return row.Scan(&plans) })
			}
			require.NoError(t, db.Volatile(ctx, batch))
			return plans[0].Plan["Shared Hit Blocks"].(float64)
		}
		before := pages()
		exec(t, db, `INSERT INTO {schema}.leases SELECT key, repeat('v', 500)::bytea, version, holder, now() - i * interval '250 ms'
			FROM {schema}.leases, generate_series(1, 7200) i`)
		require.Less(t, pages(), before+30)
	})
}
