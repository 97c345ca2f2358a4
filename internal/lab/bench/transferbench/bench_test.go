package transferbench

import (
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/waltz"
)

var servers dbtest.Servers

func TestMain(m *testing.M) { os.Exit(servers.Run(m)) }

func small(t *testing.T, server *dbtest.Server) *session {
	o := Options{Database: server.NewDatabase(t), Dir: t.TempDir(), Duration: 40 * time.Millisecond, Rounds: 1, Keys: 600, Progress: func(string) {}}
	d, err := dialectOf(o.Database)
	require.NoError(t, err)
	return &session{Options: o, dialect: d}
}

func onEachDatabase(t *testing.T, test func(*testing.T, *session)) {
	testrun.Long(t)
	t.Parallel()
	for name, server := range map[string]func(testing.TB) *dbtest.Server{"postgres": servers.PostgreSQL, "mariadb": servers.MariaDB} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, small(t, server(t)))
		})
	}
}

// Run fails if a balance is wrong, or if transfers in both directions end in a deadlock.
func TestAllImplementationsAreExact(t *testing.T) {
	onEachDatabase(t, func(t *testing.T, s *session) {
		s.Cases = []string{"crowded"}
		s.States = map[State][]int{Restarted: {2}, Warm: {1}}
		s.Ways = []Way{Tables, Changes, Updates}
		r, err := Run(t.Context(), s.Options)
		require.NoError(t, err)
		require.Len(t, r.Rows, 3*len(s.States))
		left, err := os.ReadDir(s.Dir)
		require.NoError(t, err)
		require.Empty(t, left)
	})
}

func TestContextsAndLockingAreExact(t *testing.T) {
	onEachDatabase(t, func(t *testing.T, s *session) {
		s.Cases = []string{"crowded"}
		s.States = map[State][]int{Restarted: {2}}
		s.Ways = []Way{Values, Contexts, Exec, Locking}

		r, err := Run(t.Context(), s.Options)

		require.NoError(t, err)
		require.Len(t, r.Rows, len(s.Ways))
		for _, row := range r.Rows {
			require.Positive(t, row.Service.PerSec, row.Way)
			require.Equal(t, row.Way != Locking, row.Service.Executions >= 1, row.Way)
		}
	})
}

func TestOverloadInSeveralPartitionsIsExact(t *testing.T) {
	onEachDatabase(t, func(t *testing.T, s *session) {
		s.Cases = []string{"crowded"}
		s.States = map[State][]int{Young: {2}}
		s.Ways = []Way{Values}
		s.Partitions, s.Overload = 4, 2

		r, err := Run(t.Context(), s.Options)

		require.NoError(t, err)
		require.Len(t, r.Rows, 1)
	})
}

func TestLogInTheDatabase(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	s := small(t, servers.PostgreSQL(t))
	s.Database += "&log-schema=mine&retention=wrong"
	s.LogInDB = []Link{Direct, Forward}
	s.Costs = true
	s.Delay = 100 * time.Microsecond
	s.Cases = []string{"crowded"}
	s.States = map[State][]int{Young: {2}}
	s.Ways = []Way{Handle}

	r, err := Run(t.Context(), s.Options)

	require.NoError(t, err)
	require.Len(t, r.Rows, len(s.LogInDB))
	for i, row := range r.Rows {
		require.Equal(t, s.LogInDB[i], row.Link)
		require.Positive(t, row.Service.Costs.WAL)
		require.Positive(t, row.SQL.Costs.WAL)
	}
	require.NoError(t, sqldb.Exec(t.Context(), s.Database, `DO $$ BEGIN ASSERT NOT EXISTS (SELECT FROM pg_stat_user_tables); END $$`))
}

func TestNewKeysLieAmongTheOldOnes(t *testing.T) {
	onEachDatabase(t, func(t *testing.T, s *session) {
		for _, way := range []Way{Tables, Expiring} {
			require.NoError(t, s.withSite(t.Context(), way, 2, func(at *site) error {
				require.NoError(t, at.age(t.Context()))
				// The key of the one real transfer shares all but its end with an old one.
				cut := map[Way]int{Tables: 14, Expiring: 23}[way]
				query := fmt.Sprintf(`SELECT min(n), sum(n) FROM (SELECT count(*) AS n FROM waltz_keys
					WHERE length(business_key) = 16 OR business_key LIKE '%%caller:%%'
					GROUP BY number, substr(business_key, 1, length(business_key) - %d)) g`, cut)
				var fewest, all int
				require.NoError(t, at.db.QueryRow(query).Scan(&fewest, &all))
				require.Greater(t, fewest, 1, way)
				require.Equal(t, s.Keys+1, all, way)
				return at.check(t.Context())
			}))
		}
	})
}

func TestKeysOfEarlierRunsAreRemoved(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	s := small(t, servers.PostgreSQL(t))
	require.NoError(t, s.withLog(t.Context(), func(log string, schemes ...waltz.Scheme) error {
		s.Log = log
		s.Schemes = schemes
		require.NoError(t, s.withSite(t.Context(), Tables, 2, func(at *site) error { return at.age(t.Context()) }))
		return s.withSite(t.Context(), Tables, 2, func(at *site) error {
			var keys int
			err := at.db.QueryRow(`SELECT count(*) FROM waltz_keys`).Scan(&keys)
			require.Zero(t, keys)
			return err
		})
	}))
}

func TestWrongTablesFailTheRun(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	s := small(t, servers.PostgreSQL(t))
	for statement, want := range map[string]string{
		`UPDATE accounts SET balance = balance + id - 1 WHERE id < 3`: "and 2 wrong balances", // their sum is right
		`INSERT INTO transfers VALUES ('stray', 0, 1, 0)`:             "and 0 wrong balances",
	} {
		err := s.withSite(t.Context(), SQL, 100, func(at *site) error {
			require.NoError(t, at.age(t.Context()))
			require.NoError(t, sqldb.Exec(t.Context(), at.address, statement))
			_, err := at.run(t.Context(), Setting{State: Restarted, Case: "crowded", Way: SQL}, "")
			return err
		})
		require.ErrorContains(t, err, want)
	}
}
