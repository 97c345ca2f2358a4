package postgres

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"sync/atomic"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/waltz-log/waltz/applier/internal/primary"
)

// follower makes the connections of pools follow the primary.
type follower struct {
	*primary.Watcher
	config *pgxpool.Config // without the follower's own hooks
	hosts  silentHosts
}

// follow returns a copy of a configuration whose connections a new watcher tracks. The caller closes
// the watcher. follow sets Probe, Period and Address of the options.
func follow(c *pgxpool.Config, o primary.Options) (*pgxpool.Config, *primary.Watcher) {
	c = c.Copy()
	o.Period, _ = primary.ParsePeriod(c.ConnConfig.RuntimeParams[primary.PeriodParameter]) // adopt has checked it
	delete(c.ConnConfig.RuntimeParams, primary.PeriodParameter)
	f := &follower{config: c.Copy()}
	o.Probe = f.probe
	o.Address = place(c)
	f.Watcher = primary.Watch(o)
	if f.Enabled() {
		c.BeforeConnect = f.beforeConnect
		c.PrepareConn = func(_ context.Context, conn *pgx.Conn) (bool, error) { return !retired(conn), nil }
	}
	return c, f.Watcher
}

// trackedKey is the key of the [primary.Conn] in a connection's custom data.
const trackedKey = "waltz.primary"

// retired reports whether a connection is on a server that the address no longer leads to.
func retired(conn *pgx.Conn) bool {
	tracked, _ := conn.PgConn().CustomData()[trackedKey].(*primary.Conn)
	return tracked.Retired()
}

// beforeConnect changes the configuration of one connection, so that the watcher tracks it.
func (f *follower) beforeConnect(ctx context.Context, own *pgx.ConnConfig) error {
	if err := (hooks{f.config}).before(ctx, own); err != nil {
		return err
	}
	var tracked atomic.Pointer[primary.Conn]
	own.DialFunc = dialUnless(func() bool { return tracked.Load().Retired() }, f.hosts.skip(own.DialFunc))
	next := own.AfterConnect
	own.AfterConnect = func(ctx context.Context, conn *pgconn.PgConn) error {
		c := f.Track(socketOf(conn), conn.CleanupDone())
		tracked.Store(c)
		conn.CustomData()[trackedKey] = c
		switch s, err := identify(ctx, conn); {
		case err == nil:
			c.Identify(s)
		case conn.IsClosed():
			return err
		default:
			c.Forget()
		}
		if next == nil {
			return nil
		}
		err := next(ctx, conn)
		if err != nil {
			c.Forget() // the driver closes only the socket
		}
		return err
	}
	return nil
}

// dialUnless returns a dial function that fails once its connection is abandoned. When a connection
// breaks, the driver dials again for a cancel request. A server that hangs would not answer it, and
// the connection would keep its place in the pool for 15 seconds. See also [finish].
func dialUnless(abandoned func() bool, dial pgconn.DialFunc) pgconn.DialFunc {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		if abandoned() {
			return nil, net.ErrClosed
		}
		return dial(ctx, network, address)
	}
}

// socketOf returns the network connection below TLS, whose Close does not wait for the server.
func socketOf(conn *pgconn.PgConn) net.Conn {
	if secure, is := conn.Conn().(*tls.Conn); is {
		return secure.NetConn()
	}
	return conn.Conn()
}

// probe implements [primary.Options.Probe].
func (f *follower) probe(ctx context.Context) (primary.Server, error) {
	own := f.config.ConnConfig.Copy()
	if err := (hooks{f.config}).before(ctx, own); err != nil {
		return primary.Server{}, err
	}
	var connected atomic.Bool
	own.DialFunc = dialUnless(connected.Load, own.DialFunc)
	conn, err := f.hosts.connect(ctx, &own.Config)
	if err != nil {
		return primary.Server{}, err
	}
	connected.Store(true)
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	s, err := identify(ctx, conn)
	_ = conn.Close(ctx)        // the answer is valid anyway
	_ = socketOf(conn).Close() // after a timeout, the driver would wait for the server in the background
	return s, err
}

// identity needs no privilege. A physical copy has the same system identifier, but not the same
// microsecond of its start. A role whose transactions are read-only still follows the primary.
const identity = `SELECT pg_catalog.to_char(pg_catalog.pg_postmaster_start_time() AT TIME ZONE 'UTC', 'YYYY-MM-DD HH24:MI:SS.US'),
	pg_catalog.pg_is_in_recovery()`

// identify asks a server who it is.
func identify(ctx context.Context, conn *pgconn.PgConn) (primary.Server, error) {
	results, err := conn.Exec(ctx, identity).ReadAll()
	if err != nil {
		return primary.Server{}, err
	}
	if len(results) != 1 || len(results[0].Rows) != 1 || len(results[0].Rows[0]) != 2 {
		return primary.Server{}, errors.New("the server does not answer like PostgreSQL")
	}
	row := results[0].Rows[0]
	return primary.Server{ID: "started " + string(row[0]) + " UTC", Primary: string(row[1]) == "f"}, nil
}
