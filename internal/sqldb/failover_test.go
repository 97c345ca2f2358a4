package sqldb_test

import (
	"context"
	"database/sql"
	"fmt"
	"log/slog"
	"net/url"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/appliertest"
	"github.com/waltz-log/waltz/applier/mysql"
	"github.com/waltz-log/waltz/applier/postgres"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/internal/test/testrun"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

var servers dbtest.Servers

func TestMain(m *testing.M) { os.Exit(servers.Run(m)) }

const patience = time.Minute

// eager returns an address that is probed often, and gives up soon on a silent server.
func eager(t *testing.T, address string) *url.URL {
	t.Helper()
	u, err := url.Parse(address)
	require.NoError(t, err)
	q := u.Query()
	q.Set("pool_server_check_period", "200ms")
	if mysql.IsURL(address) {
		q.Set("timeout", "3s")
	} else {
		q.Set("connect_timeout", "3")
	}
	u.RawQuery = q.Encode()
	return u
}

func open(t *testing.T, address string) *sql.DB {
	t.Helper()
	db, err := sqldb.Open(address)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, db.Close()) })
	return db
}

// begin returns an SQL transaction, which stays on its server even behind a pooler.
func begin(t *testing.T, db *sql.DB) *sql.Tx {
	t.Helper()
	tx, err := db.BeginTx(t.Context(), nil)
	require.NoError(t, err)
	return tx
}

// await polls a condition without a deadline for its statements. All its errors must be transient.
func await(t *testing.T, address, what string, holds func() (bool, error)) {
	t.Helper()
	var lasting error
	require.Eventually(t, func() bool {
		done, err := holds()
		if err != nil && !sqldb.Transient(address, err) {
			lasting = err
		}
		return done || lasting != nil
	}, patience, 20*time.Millisecond, what)
	require.NoError(t, lasting, what)
}

// clients are a running view, which inserts a row for each transaction, and a pool that only reads.
type clients struct {
	address string
	log     *appliertest.Log
	mark    func() (waltz.ID, error) // reads a snapshot of the view
	reader  *sql.DB
}

var numbers = waltz.Kind[int]{Header: 1, Name: "number", Codec: waltz.JSON[int]()}

func newClients(t *testing.T, address string) *clients {
	t.Helper()
	require.NoError(t, sqldb.Exec(t.Context(), address, "CREATE TABLE numbers (id bigint PRIMARY KEY)"))
	c := &clients{address: address, log: appliertest.NewLog("l", 1), reader: open(t, address)}
	o := applier.Options{Name: "numbers", Logger: slog.New(slog.NewTextHandler(t.Output(), nil))}
	if mysql.IsURL(address) {
		view, err := mysql.OpenLog(t.Context(), c.log, address, o, applier.On(numbers, func(ctx context.Context, tx *mysql.Tx, r waltz.Record[int]) error {
			_, err := tx.ExecContext(ctx, "INSERT INTO numbers VALUES (?)", int64(r.ID))
			return err
		}))
		require.NoError(t, err)
		c.mark = run(t, view)
		return c
	}
	view, err := postgres.OpenLog(t.Context(), c.log, address, o, applier.On(numbers, func(ctx context.Context, tx *postgres.Tx, r waltz.Record[int]) error {
		return tx.Queue(ctx, "INSERT INTO numbers VALUES ($1)", int64(r.ID))
	}))
	require.NoError(t, err)
	c.mark = run(t, view)
	return c
}

// run runs a view until the test ends, and returns a function that reads its mark in a snapshot.
func run[Tx, S any](t *testing.T, view *applier.Applier[Tx, S]) func() (waltz.ID, error) {
	ended := make(chan error, 1)
	go func() { ended <- view.Run(t.Context()) }()
	t.Cleanup(func() {
		require.NoError(t, <-ended)
		require.NoError(t, view.Close())
	})
	return func() (waltz.ID, error) {
		mark := waltz.None
		err := view.Snapshot(t.Context(), 0, "", func(_ context.Context, _ S, at txcontext.State) error {
			mark = at.Mark
			return nil
		})
		return mark, err
	}
}

func (c *clients) append(t *testing.T) waltz.ID {
	t.Helper()
	var tx waltz.Transaction
	require.NoError(t, numbers.Put(&tx, 1))
	return c.log.Append(0, tx)
}

// workOn waits until all clients use the database at an address that does not move.
func (c *clients) workOn(t *testing.T, primary string) {
	t.Helper()
	hasAll := func(db *sql.DB, last waltz.ID) func() (bool, error) {
		return func() (bool, error) {
			var n waltz.ID
			err := db.QueryRowContext(t.Context(), "SELECT count(*) FROM numbers").Scan(&n)
			return n == last+1, err
		}
	}
	direct := open(t, primary)
	defer direct.Close()
	await(t, c.address, "the view writes to the primary", hasAll(direct, c.append(t)))
	last := c.append(t) // no former primary gets this one
	await(t, c.address, "the pool reads the primary", hasAll(c.reader, last))
	await(t, c.address, "snapshots read the primary", func() (bool, error) {
		mark, err := c.mark()
		return mark == last, err
	})
}

// survive checks that the clients move to the new primary, and that an open SQL transaction ends.
func (c *clients) survive(t *testing.T, pair *dbtest.Pair, database string, fault func(testing.TB, func())) {
	t.Helper()
	c.workOn(t, pair.Primary().URL(database))
	idle := open(t, c.address)
	require.NoError(t, idle.Ping())
	pinned := begin(t, open(t, c.address))
	defer pinned.Rollback()
	fault(t, func() {
		c.append(t)
		for range 2 { // if the server was restarted, the second attempt connects again
			c.reader.PingContext(t.Context())
			c.mark()
		}
	})
	moved := time.Now()
	await(t, c.address, "the open SQL transaction ends", func() (bool, error) {
		_, err := pinned.ExecContext(t.Context(), "SELECT 1")
		return err != nil, err
	})
	c.workOn(t, pair.Primary().URL(database))
	require.NoError(t, idle.Close(), "a pool with a connection to the old primary")
	t.Log("all clients have moved after", time.Since(moved))
}

func onPairs(t *testing.T, test func(*testing.T, *dbtest.Pair)) {
	t.Run("postgresql", func(t *testing.T) { test(t, dbtest.PostgreSQLPair(t)) })
	t.Run("mariadb", func(t *testing.T) { test(t, dbtest.MariaDBPair(t)) })
}

// The old primary keeps its connections open in all these failovers.
func TestEveryConnectionFollowsThePrimary(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	onPairs(t, func(t *testing.T, pair *dbtest.Pair) {
		database := pair.CreateDatabase(t)
		c := newClients(t, eager(t, pair.URL(database)).String())
		c.survive(t, pair, database, pair.SwitchOver)
		for _, fault := range []func(testing.TB, func()){pair.ComeBackReadOnly, pair.LeaveWritable, pair.HangPrimary} {
			pair.NewStandby(t)
			c.survive(t, pair, database, fault)
		}
	})
}

func TestAListOfHostsWhoseFirstOneHangs(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	pair := dbtest.PostgreSQLPair(t)
	database := pair.CreateDatabase(t)
	list := eager(t, pair.URL(database)+"&target_session_attrs=read-write")
	list.Host = pair.Primary().Addr() + "," + pair.Standby().Addr()
	c := newClients(t, list.String())
	c.survive(t, pair, database, pair.HangPrimary)

	ctx, cancel := context.WithTimeout(t.Context(), 15*time.Second)
	defer cancel()
	for range 10 {
		conn, err := c.reader.Conn(ctx)
		require.NoError(t, err, "new connections don't wait for the first host")
		defer conn.Close()
	}
}

// The driver stops at the first writable host, so no probe of the address reaches the new primary.
func TestAListOfHostsLeavesAWritableOldPrimaryAtTheNextCheck(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	pair := dbtest.PostgreSQLPair(t)
	list := eager(t, pair.URL(pair.CreateDatabase(t))+"&target_session_attrs=read-write")
	list.Host = pair.Primary().Addr() + "," + pair.Standby().Addr()
	db := open(t, list.String())
	pinned := begin(t, db)
	defer pinned.Rollback()
	pair.CatchUp(t)

	pair.Promote(t)

	// New connections would look for a newer timeline only after 30 seconds.
	require.Eventually(t, func() bool {
		_, err := pinned.ExecContext(t.Context(), "SELECT 1")
		return err != nil
	}, 20*time.Second, 20*time.Millisecond)
	await(t, list.String(), "the pool reads the new primary", func() (bool, error) {
		var port string
		err := db.QueryRowContext(t.Context(), "SHOW port").Scan(&port)
		return strings.HasSuffix(pair.Primary().Addr(), ":"+port), err
	})
}

func TestAPoolerMovesToAnotherPrimary(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	pair := dbtest.PostgreSQLPair(t)
	pair.UsePgBouncer(t, "transaction")
	database := pair.CreateDatabase(t)
	c := newClients(t, eager(t, pair.URL(database)).String())
	c.survive(t, pair, database, pair.LeaveWritable)
}

// The address balances over a primary and its replica, and then leads only to the primary.
func TestAStatementOnAReplicaIsNotInterrupted(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	onPairs(t, func(t *testing.T, pair *dbtest.Pair) {
		address := eager(t, pair.URL(pair.CreateDatabase(t))).String()
		sleep := "SELECT pg_sleep(1)"
		isReplica := "SELECT pg_is_in_recovery()"
		if mysql.IsURL(address) {
			sleep = "SELECT SLEEP(1)"
			isReplica = "SELECT @@read_only"
		}
		pair.Proxy().MoveTo(pair.Standby().Addr())
		db := open(t, address)
		tx := begin(t, db)
		defer tx.Rollback()
		pair.Proxy().MoveTo(pair.Standby().Addr(), pair.Primary().Addr())
		_, err := tx.ExecContext(t.Context(), sleep)
		require.NoError(t, err)

		pair.Proxy().MoveTo(pair.Standby().Addr())
		require.NoError(t, db.Ping())
		pair.MoveAddress(t)
		await(t, address, "the idle connection leaves the replica", func() (bool, error) {
			replica := true
			err := db.QueryRowContext(t.Context(), isReplica).Scan(&replica)
			return !replica, err
		})
		require.NoError(t, tx.Commit())
	})
}

// The function that identifies a server is public, unless an administrator has changed that.
func TestAServerThatRefusesToIdentifyItself(t *testing.T) {
	testrun.Long(t)
	address, _ := restricted(t, "postgresql", 5)
	admin := servers.PostgreSQL(t).URL(eager(t, address).Path[1:])
	require.NoError(t, sqldb.Exec(t.Context(), admin, "REVOKE EXECUTE ON FUNCTION pg_postmaster_start_time FROM PUBLIC"))
	require.NoError(t, sqldb.Exec(t.Context(), address, "SELECT 1"))
}

func TestAWrongCheckPeriodIsRefused(t *testing.T) {
	for _, scheme := range []string{"postgres", "mysql"} {
		for _, value := range []string{"4", "-1s", "1ms", "2h"} {
			_, err := sqldb.Open(scheme + "://127.0.0.1/d?pool_server_check_period=" + value)
			require.ErrorContains(t, err, "want a duration from 10ms to 1h", value)
		}
	}
}

// A statement lasts for several probes. They succeed for one user, and fail for the other.
func TestProbesHarmNoStatement(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	for _, system := range dbtest.Systems() {
		if system == "sqlite" {
			continue
		}
		for _, limit := range []int{1, 10} {
			t.Run(fmt.Sprintf("%s/connections=%d", system, limit), func(t *testing.T) {
				address, sleep := restricted(t, system, limit)
				_, err := open(t, address).ExecContext(t.Context(), sleep)
				require.NoError(t, err)
			})
		}
	}
}

// restricted returns the address of a user that may only read, and a statement that takes over a second.
func restricted(t *testing.T, system string, connections int) (address, sleep string) {
	t.Helper()
	user := fmt.Sprint("reader", connections)
	var create []string
	if system == "mariadb" {
		address = servers.MariaDB(t).NewDatabase(t)
		sleep = "SELECT SLEEP(1.2)"
		create = []string{
			fmt.Sprintf("CREATE USER %s IDENTIFIED BY 'secret' WITH MAX_USER_CONNECTIONS %d", user, connections),
			"GRANT SELECT ON * TO " + user,
		}
	} else {
		address = servers.PostgreSQL(t).NewDatabase(t)
		sleep = "SELECT pg_sleep(1.2)"
		create = []string{fmt.Sprintf("CREATE USER %s PASSWORD 'secret' CONNECTION LIMIT %d", user, connections)}
	}
	require.NoError(t, sqldb.Exec(t.Context(), address, create...))
	u := eager(t, address)
	u.User = url.UserPassword(user, "secret")
	return u.String(), sleep
}
