// Package pgfollow makes connections of pgx follow the primary. Package primary explains how.
package pgfollow

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/sql/grace"
	"github.com/waltz-log/waltz/internal/sql/primary"
)

// Follower tracks the connections to one address. Its methods may be called concurrently.
type Follower struct {
	watcher   *primary.Watcher
	configure func(context.Context) (*pgconn.Config, error)
	hosts     silentHosts
	histories histories
	survey    survey
}

// New starts a follower, which supplies the Probe of the options. configure returns a new
// configuration for each probe, with a ConnectTimeout. The caller closes the follower.
func New(o primary.Options, configure func(context.Context) (*pgconn.Config, error)) *Follower {
	f := &Follower{configure: configure}
	f.histories.servers = map[string]History{}
	f.histories.newest = map[string]int64{}
	f.survey.period = o.Period
	o.Probe = f.probe
	f.watcher = primary.Watch(o)
	return f
}

// Close stops the follower. It closes no connection, and may be called twice.
func (f *Follower) Close() { f.watcher.Close() }

// Reconfigure calls [primary.Watcher.Reconfigure].
func (f *Follower) Reconfigure(writes bool, logger *slog.Logger) {
	f.watcher.Reconfigure(writes, logger)
}

// trackedKey is the key of the [primary.Conn] in a connection's custom data.
const trackedKey = "waltz.primary"

// Retired reports whether a connection is on a server that the address no longer leads to.
func Retired(conn *pgconn.PgConn) bool {
	tracked, _ := conn.CustomData()[trackedKey].(*primary.Conn)
	return tracked.Retired()
}

// Track changes the configuration of one connection, so that the follower tracks it. f may be nil.
func (f *Follower) Track(config *pgconn.Config) {
	if f == nil || !f.watcher.Enabled() {
		return
	}
	d := &dialer{next: f.hosts.skip(config.DialFunc)}
	config.DialFunc = d.dial
	f.preferNewest(config)
	next := config.AfterConnect
	config.AfterConnect = func(ctx context.Context, conn *pgconn.PgConn) error {
		socket := d.socketOf(conn)
		tracked := f.watcher.Track(func() { d.abandon(socket) }, socket.closed)
		conn.CustomData()[trackedKey] = tracked
		switch server, err := f.admit(ctx, conn); {
		case err == nil:
			tracked.Identify(server)
		case conn.IsClosed(), errors.Is(err, errOlder):
			return err
		default:
			tracked.Forget()
		}
		if next == nil {
			return nil
		}
		return next(ctx, conn)
	}
}

// dialer dials for one connection: each of its hosts, and later its cancel requests.
type dialer struct {
	next pgconn.DialFunc
	last atomic.Pointer[socket]
	// The driver sends a cancel request when a connection breaks. With a server that hangs, the
	// connection would then keep its place in the pool for 15 seconds. And PgBouncer 1.18 can crash
	// when it gets several of these requests at once.
	noCancel atomic.Bool
}

func (d *dialer) dial(ctx context.Context, network, address string) (net.Conn, error) {
	if d.noCancel.Load() {
		return nil, net.ErrClosed
	}
	conn, err := d.next(ctx, network, address)
	if err != nil {
		return nil, err
	}
	s := &socket{Conn: conn, closed: make(chan struct{})}
	d.last.Store(s)
	return s, nil
}

// socketOf returns the socket of a new connection. The last one that was dialed may instead be that
// of a cancel request to an earlier host, so it is used only if the application wraps its sockets.
func (d *dialer) socketOf(conn *pgconn.PgConn) *socket {
	inner := conn.Conn()
	if secured, is := inner.(*tls.Conn); is {
		inner = secured.NetConn()
	}
	if s, is := inner.(*socket); is {
		return s
	}
	return d.last.Load()
}

func (d *dialer) abandon(s *socket) {
	d.noCancel.Store(true)
	s.interrupt()
}

// probe implements [primary.Options.Probe].
func (f *Follower) probe(ctx context.Context) (primary.Server, error) {
	began := time.Now()
	ctx, release := grace.Context(ctx)
	defer release()
	config, err := f.configure(ctx)
	if err != nil {
		return primary.Server{}, err
	}
	d := &dialer{next: config.DialFunc}
	config.DialFunc = d.dial
	f.preferNewest(config)
	var closed primary.ClosedError
	config.OnPgError = func(conn *pgconn.PgConn, e *pgconn.PgError) bool {
		if e.Code == "57P03" { // cannot_connect_now
			closed.Hosts = append(closed.Hosts, fmt.Sprint(conn.Conn().RemoteAddr()))
		}
		return true // the connection is closed anyway
	}
	conn, err := f.hosts.connect(ctx, config)
	if err != nil && closed.Hosts != nil {
		return primary.Server{}, &closed
	}
	if err != nil {
		return primary.Server{}, err
	}
	d.noCancel.Store(true)
	defer d.socketOf(conn).interrupt() // after a timeout, the driver would wait for the server in the background
	limited, cancel := context.WithTimeout(ctx, config.ConnectTimeout)
	defer cancel()
	server, err := f.admit(limited, conn)
	_ = conn.Close(limited) // the answer is valid anyway

	if err == nil && f.mayChoose(config) {
		f.surveyAfterProbe(ctx, began)
	}
	return server, err
}

// started is a server's ID, and needs no privilege. A physical copy has the same system identifier, but not the same
// microsecond of its start.
const started = `pg_catalog.to_char(pg_catalog.pg_postmaster_start_time() AT TIME ZONE 'UTC', '"started" YYYY-MM-DD HH24:MI:SS.US "UTC"')`

// identify asks a server who it is. A role whose transactions are read-only still follows the primary.
func identify(ctx context.Context, conn *pgconn.PgConn) (primary.Server, error) {
	row, err := ask(ctx, conn, "SELECT "+started+", pg_catalog.pg_is_in_recovery(), pg_catalog.current_setting('wal_level', true)", 3)
	if err != nil {
		return primary.Server{}, err
	}
	server := primary.Server{ID: row[0], Primary: row[1] == "f"}
	if row[2] == "logical" { // it may be the source of a capture
		server.Host = fmt.Sprint(conn.Conn().RemoteAddr())
	}
	return server, nil
}

// ask returns the only row of a query.
func ask(ctx context.Context, conn *pgconn.PgConn, query string, columns int) ([]string, error) {
	results, err := conn.Exec(ctx, query).ReadAll()
	if err != nil {
		return nil, err
	}
	if len(results) != 1 || len(results[0].Rows) != 1 || len(results[0].Rows[0]) != columns {
		return nil, errors.New("the server does not answer like PostgreSQL")
	}
	return xslices.Map(results[0].Rows[0], func(value []byte) string { return string(value) }), nil
}
