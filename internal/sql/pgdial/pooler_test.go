package pgdial

import (
	"context"
	"net"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/sql/pgaddress"
	"github.com/waltz-log/waltz/internal/test/dbtest"
)

// Another client takes the pooler's only session just before the probe, which therefore gets a new one.
func TestABusyPoolerIsNotTakenForAProxy(t *testing.T) {
	server := servers.PostgreSQL(t)
	pooler := dbtest.PgBouncer(t, server, "transaction")
	config, err := pgconn.ParseConfig(strings.Replace(server.NewDatabase(t), server.Addr(), pooler.Addr(), 1))
	require.NoError(t, err)
	config.RuntimeParams[nameSetting] = "waltz"
	connect := func() *pgconn.PgConn {
		conn, err := pgconn.ConnectConfig(t.Context(), config)
		require.NoError(t, err)
		t.Cleanup(func() { _ = conn.Close(context.Background()) })
		return conn
	}

	probe := config.Copy()
	probe.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
		require.NoError(t, connect().Exec(ctx, "BEGIN").Close())
		return config.DialFunc(ctx, network, address)
	}
	own, err := pgaddress.OwnSession(t.Context(), connect(), probe)

	require.NoError(t, err)
	require.False(t, own)
}
