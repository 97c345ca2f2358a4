package pgdial

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/waltz-log/waltz/internal/sql/connlimit"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/sqlviews"
	"github.com/waltz-log/waltz/internal/test/dbtest"
)

var servers dbtest.Servers

func TestMain(m *testing.M) { os.Exit(servers.Run(m)) }

func parse(t *testing.T, address string) Config {
	t.Helper()
	c, err := Parse(address)
	require.NoError(t, err)
	return c
}

func shared(t *testing.T, c Config) *sql.DB {
	db := OpenDB(c, nil)
	t.Cleanup(func() { db.Close() })
	return db
}

func run(t *testing.T, address, statements string) {
	t.Helper()
	conn, err := pgx.Connect(t.Context(), address)
	require.NoError(t, err)
	defer conn.Close(t.Context())

	_, err = conn.Exec(t.Context(), statements)
	require.NoError(t, err)
}

func value(t *testing.T, db *sql.DB, query string) (text string) {
	t.Helper()
	require.NoError(t, db.QueryRowContext(t.Context(), query).Scan(&text))
	return text
}

// newRole returns the address of a new database, and a new role with some options.
func newRole(t *testing.T, options string) (admin, role string) {
	admin = servers.PostgreSQL(t).NewDatabase(t)
	role = fmt.Sprint("role", rand.Uint64())
	run(t, admin, "CREATE ROLE "+role+" LOGIN "+options)
	return admin, role
}

// crowd runs many statements at once, and returns the most sessions that ran them together.
func crowd(t *testing.T, pools ...*sql.DB) int {
	t.Helper()
	const query = "SELECT (SELECT count(*) FROM pg_stat_activity WHERE usename = session_user AND wait_event = 'PgSleep') + 1, pg_sleep(0.02)::text"

	seen := make([]int, 40)
	var callers errgroup.Group
	for i := range seen {
		callers.Go(func() error {
			return pools[i%len(pools)].QueryRowContext(t.Context(), query).Scan(&seen[i], new(string))
		})
	}

	require.NoError(t, callers.Wait())
	return slices.Max(seen)
}

func TestPoolsWithOtherSettingsShareOneLimit(t *testing.T) {
	admin, role := newRole(t, "")
	address := admin + "&user=" + role
	first := shared(t, parse(t, address+"&pool_total_conns=4"))
	second := shared(t, parse(t, address+"&search_path=public"))

	for _, pools := range [][]*sql.DB{{first}, {second}, {first, second}} {
		require.LessOrEqual(t, crowd(t, pools...), 4)
	}
	require.LessOrEqual(t, connectors.All()[0].open(), 4)
}

func TestAtTheServersLimitWorkWaitsForOwnConnections(t *testing.T) {
	admin, role := newRole(t, "CONNECTION LIMIT 1")
	address := admin + "&pool_total_conns=20&user=" + role
	db := shared(t, parse(t, address))
	require.NoError(t, db.PingContext(t.Context()))

	require.Equal(t, 1, crowd(t, db))

	another := shared(t, parse(t, strings.Replace(address, "127.0.0.1", "localhost", 1)))
	require.ErrorIs(t, another.PingContext(t.Context()), connlimit.ErrFull)
}

func TestOneSessionServesGroupsWithTheirOwnSettings(t *testing.T) {
	given, err := pgxpool.ParseConfig(servers.PostgreSQL(t).NewDatabase(t))
	require.NoError(t, err)
	given.AfterConnect = func(ctx context.Context, conn *pgx.Conn) error {
		return conn.PgConn().Exec(ctx, "SET lock_timeout = '7s'; SET search_path = hooked").Close()
	}
	config, err := Adopt(given)
	require.NoError(t, err)

	plain := shared(t, config)
	config.Schema = "later"
	view := Open(config, Use{View: true}).Group(connlimit.Work, 0, DefaultTimeouts()).DB()
	defer view.Close()

	const query = "SELECT concat_ws(' ', current_setting('statement_timeout'), current_setting('lock_timeout'), current_setting('search_path'))"
	for range 2 {
		require.Equal(t, `1min 7s "later"`, value(t, view, query))
		require.Equal(t, "0 7s hooked", value(t, plain, query))
	}
	require.Equal(t, value(t, view, "SELECT pg_backend_pid()"), value(t, plain, "SELECT pg_backend_pid()"))
}

func TestAChangedSessionIsNotLentAgain(t *testing.T) {
	db := shared(t, parse(t, servers.PostgreSQL(t).NewDatabase(t)))
	conn, err := db.Conn(t.Context())
	require.NoError(t, err)
	_, err = conn.ExecContext(t.Context(), "SET enable_sort = off")
	require.NoError(t, err)

	require.ErrorIs(t, conn.Raw(func(any) error { return driver.ErrBadConn }), driver.ErrBadConn)

	require.Equal(t, "on", value(t, db, "SHOW enable_sort"))
}

func TestBehindAPoolerEachStatementHasItsSchema(t *testing.T) {
	ctx := t.Context()
	server := servers.PostgreSQL(t)
	admin := server.NewDatabase(t)
	pooled := strings.Replace(admin, server.Addr(), dbtest.PgBouncer(t, server, "transaction").Addr(), 1)
	run(t, admin, "CREATE SCHEMA later; CREATE TABLE t (n int); CREATE TABLE later.t (n int)")
	first := shared(t, parse(t, pooled))
	later := shared(t, parse(t, pooled+"&version_schema=later"))

	c := sqltable.Standard(later)
	require.NoError(t, c.Exec(ctx, "INSERT INTO t VALUES (1)"))
	require.NoError(t, c.Exec(ctx, "INSERT INTO t VALUES ($1)", 2))
	require.Error(t, c.Exec(ctx, "INSERT INTO t VALUES (1 / $1)", 0))
	require.Equal(t, "4", value(t, later, "INSERT INTO t VALUES (4) RETURNING n"))
	require.NoError(t, sqltable.InTransaction(ctx, later, func(tx sqltable.Conn) error { return tx.Exec(ctx, "INSERT INTO t VALUES (8)") }))
	require.Error(t, c.Exec(ctx, "CREATE INDEX CONCURRENTLY ON t (n)"), "it would find the other table")
	require.NoError(t, sqlviews.BuildIndex(ctx, later, "t", "i", `CREATE INDEX "i" ON "t" (n)`))

	require.Equal(t, "15", value(t, first, "SELECT sum(n) FROM later.t"))
	require.Equal(t, "0", value(t, first, "SELECT count(*) FROM t"))
	require.Equal(t, "later", value(t, first, "SELECT schemaname FROM pg_indexes WHERE indexname = 'i'"))
	require.NoError(t, sqlviews.RemoveIndex(ctx, later, sqldialect.PostgreSQL, "t", "i"))
	require.Equal(t, "0", value(t, first, "SELECT count(*) FROM pg_indexes WHERE indexname = 'i'"))
}

func TestReadOnlySessionsAreDropped(t *testing.T) {
	server := servers.PostgreSQL(t)
	for name, front := range map[string]*dbtest.Server{"direct": server, "pooled": dbtest.PgBouncer(t, server, "transaction")} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			config := parse(t, strings.Replace(server.NewDatabase(t), server.Addr(), front.Addr(), 1))
			alter := "ALTER DATABASE " + config.Pool.ConnConfig.Database
			run(t, server.URL("postgres"), alter+" SET default_transaction_read_only = on")
			db := sqltable.Standard(shared(t, config))
			require.True(t, Transient(db.Exec(t.Context(), "CREATE TABLE t ()")))

			run(t, server.URL("postgres"), alter+" RESET ALL")

			require.Eventually(t, func() bool { return db.Exec(t.Context(), "CREATE TABLE t ()") == nil }, 30*time.Second, 50*time.Millisecond)
		})
	}
}

// demandPassword makes the server, which trusts all other roles, ask for the password of one.
func demandPassword(t *testing.T, admin, role string) {
	file := filepath.Join(servers.PostgreSQL(t).Folder(), "data", "pg_hba.conf")
	old, err := os.ReadFile(file)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(file, append([]byte("host all "+role+" 127.0.0.1/32 scram-sha-256\n"), old...), 0o600))
	run(t, admin, "SELECT pg_reload_conf()")

	require.Eventually(t, func() bool {
		conn, err := pgx.Connect(t.Context(), admin+"&user="+role)
		return err != nil || conn.Close(t.Context()) != nil
	}, time.Minute, 10*time.Millisecond)
}

func TestEachConnectionGetsTheCurrentPassword(t *testing.T) {
	for source, prefix := range map[string]string{"password_file": "", "passfile": "*:*:*:*:", "hook": ""} {
		t.Run(source, func(t *testing.T) {
			admin, role := newRole(t, "PASSWORD 'one'")
			demandPassword(t, admin, role)
			t.Parallel()

			file := filepath.Join(t.TempDir(), "password")
			require.NoError(t, os.WriteFile(file, []byte(prefix+"one\n"), 0o600))
			address := admin + "&password=&user=" + role
			require.False(t, Transient(shared(t, parse(t, address+"&connect_timeout=9")).PingContext(t.Context())), "a start does not wait")
			if source == "hook" {
				SharePassword(parse(t, address).Pool.ConnConfig, func(_ context.Context, c *pgx.ConnConfig) (err error) {
					c.Password, err = connlimit.ReadPassword(file)
					return err
				})
			} else {
				address += "&" + source + "=" + file
			}
			db := shared(t, parse(t, address))
			pid := value(t, db, "SELECT pg_backend_pid()")

			run(t, admin, "ALTER ROLE "+role+" PASSWORD 'two'")
			require.Equal(t, 1, crowd(t, db), "the old connection serves all")
			run(t, admin, "SELECT pg_terminate_backend("+pid+")")
			require.Eventually(t, func() bool { return errors.Is(db.PingContext(t.Context()), connlimit.ErrRefused) }, time.Minute, 10*time.Millisecond)

			require.NoError(t, os.WriteFile(file, []byte(prefix+"two\n"), 0o600))
			require.Eventually(t, func() bool { return db.PingContext(t.Context()) == nil }, 30*time.Second, 10*time.Millisecond)
		})
	}
}

func TestOnlyAProxysInternalErrorPasses(t *testing.T) {
	require.True(t, Transient(&pgconn.PgError{Severity: "FATAL", Code: "XX000", Message: "Max client connections reached"}))
	require.False(t, Transient(&pgconn.PgError{Severity: "FATAL", Code: "XX000", Message: "Tenant or user not found"}))
	require.False(t, Transient(&pgconn.PgError{Severity: "ERROR", Code: "XX000", Message: "cache lookup failed"}))
}

func TestADatabaseThatTakesNoConnectionsMayOpenAgain(t *testing.T) {
	server := servers.PostgreSQL(t)
	config := parse(t, server.NewDatabase(t))
	allow := "ALTER DATABASE " + config.Pool.ConnConfig.Database + " ALLOW_CONNECTIONS "
	db := shared(t, config)

	run(t, server.URL("postgres"), allow+"false")
	err := db.PingContext(t.Context())
	require.Equal(t, "55000", sqltable.SQLState(err))
	require.True(t, Transient(err))

	run(t, server.URL("postgres"), allow+"true")
	_, err = db.ExecContext(t.Context(), "SELECT lastval()")
	require.Equal(t, "55000", sqltable.SQLState(err))
	require.False(t, Transient(err), "a statement with this code fails again")
}
