package logdb

import (
	"context"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/waltz-log/waltz/internal/sql/pgaddress"
	"github.com/waltz-log/waltz/internal/test/dbtest"
)

var servers dbtest.Servers

func TestMain(m *testing.M) { os.Exit(servers.Run(m)) }

// bothWays runs a test on a new database, directly and behind a pooler. admin is always direct.
func bothWays(t *testing.T, server *dbtest.Server, test func(t *testing.T, address, admin string)) {
	for name, front := range map[string]*dbtest.Server{"direct": server, "pooled": dbtest.PgBouncer(t, server, "transaction")} {
		t.Run(name, func(t *testing.T) {
			admin := server.NewDatabase(t)
			test(t, strings.Replace(admin, server.Addr(), front.Addr(), 1), admin)
		})
	}
}

func open(t *testing.T, address string) *DB {
	t.Helper()
	db, err := Open(t.Context(), address, Options{Create: true})
	require.NoError(t, err)
	t.Cleanup(db.Close)
	return db
}

func write(t *testing.T, db *DB) error {
	batch := &pgx.Batch{}
	batch.Queue(db.SQL("SELECT {schema}.metadata_write(random()::text, 'v', -1, 1)"))
	return db.Durable(t.Context(), batch)
}

func TestTheEndpointNamesEveryHost(t *testing.T) {
	server := servers.PostgreSQL(t)
	dead := dbtest.FreeAddress(t)
	db := open(t, strings.Replace(server.NewDatabase(t), server.Addr(), dead+","+server.Addr(), 1))
	require.Contains(t, db.Endpoint(), dead)
	require.Contains(t, db.Endpoint(), server.Addr())
}

func TestFirstWritersCreateOneLog(t *testing.T) {
	server := servers.PostgreSQL(t)
	bothWays(t, server, func(t *testing.T, address, _ string) {
		complaints := server.Complaints(t, address)
		address += "&log-schema=user&partitions=4&schema=views&statement_timeout=1"
		_, err := Open(t.Context(), address, Options{})
		require.ErrorAs(t, err, new(*NoLogError))
		for _, mistake := range []string{"&dbname=nowhere", "&partition=4"} {
			ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
			_, err := Open(ctx, strings.Replace(address, "?", "?"+mistake+"&dbname=postgres&", 1), Options{})
			cancel()
			require.ErrorAs(t, err, new(*pgconn.PgError))
			require.NotErrorIs(t, err, context.DeadlineExceeded)
		}
		var writers errgroup.Group
		for range 4 {
			writers.Go(func() error {
				db, err := Open(t.Context(), address, Options{Create: true})
				if err != nil {
					return err
				}
				defer db.Close()
				return write(t, db)
			})
		}
		require.NoError(t, writers.Wait())
		db := open(t, address)
		var schemas []string
		require.NoError(t, db.Pool().QueryRow(t.Context(), "SELECT ARRAY("+pgaddress.LogSchemasQuery+")").Scan(&schemas))
		require.Equal(t, []string{"user"}, schemas)
		described, err := db.Describe(t.Context())
		require.NoError(t, err)
		require.False(t, described.Synchronous)
		require.Empty(t, complaints())
	})
}
