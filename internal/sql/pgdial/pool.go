package pgdial

import (
	"context"
	"database/sql/driver"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"

	"github.com/waltz-log/waltz/internal/sql/connlimit"
	"github.com/waltz-log/waltz/internal/sql/grace"
	"github.com/waltz-log/waltz/internal/sql/pgaddress"
)

const (
	// poolMax is never reached, because the connector limits all pools together.
	poolMax = 10_000
	// idleMax replaces the driver's default, so that a process soon returns the connections of a burst.
	idleMax        = 10 * time.Second
	idleMaxDefault = 30 * time.Minute
)

// errProxied ends the first connection through a proxy, because it was configured for a direct one.
var errProxied = errors.New("the address leads to a proxy")

// Server describes what an address leads to.
type Server struct {
	Version    int // such as 150004
	Encoding   string
	Proxied    bool // a pooler or a proxy has accepted the connection
	OwnSession bool // see [pgaddress.OwnSession]

	CockroachDB bool // Version is the release of PostgreSQL that it imitates
}

// pool has the connections whose sessions begin alike.
type pool struct {
	owner    *connector
	route    *route
	config   Config
	conns    *pgxpool.Pool
	standard driver.Connector

	server atomic.Pointer[Server] // nil before the first connection
	kept   atomic.Int64           // the connections of the class Control, which don't return
	view   atomic.Pointer[Client] // whose prepared statements the connections have
}

func newPool(owner *connector, r *route, config Config) *pool {
	p := &pool{owner: owner, route: r, config: config}
	given := config.Pool

	c := given.Copy()
	c.MaxConns = poolMax
	if c.MaxConnIdleTime == idleMaxDefault {
		c.MaxConnIdleTime = idleMax
		c.HealthCheckPeriod = min(c.HealthCheckPeriod, idleMax/4)
	}

	c.BeforeConnect = p.beforeConnect
	c.AfterConnect = p.afterConnect
	c.PrepareConn = func(_ context.Context, conn *pgx.Conn) (bool, error) { return !Stale(conn), nil }
	c.ShouldPing = func(ctx context.Context, idle pgxpool.ShouldPingParams) bool {
		if Stale(idle.Conn) || ctx.Value(evicting{}) != nil { // its server may hang
			return false
		}
		if given.ShouldPing != nil {
			return given.ShouldPing(ctx, idle)
		}
		return idle.IdleDuration > pingAfter
	}
	c.BeforeClose = func(conn *pgx.Conn) {
		if given.BeforeClose != nil {
			given.BeforeClose(conn)
		}
		beforeClose(conn)
	}

	p.conns, _ = pgxpool.NewWithConfig(context.Background(), c) // it fails only for a MaxConns below 1
	p.standard = stdlib.GetPoolConnector(p.conns)
	return p
}

// Close closes the connections. It first lets new ones finish their start, which the driver would break.
func (p *pool) Close() {
	for began := time.Now(); p.conns.Stat().ConstructingConns() > 0 && time.Since(began) < grace.Period; {
		time.Sleep(time.Millisecond)
	}
	p.conns.Close()
}

func (p *pool) connected() bool {
	stat := p.conns.Stat()
	return stat.TotalConns() > stat.ConstructingConns()
}

// lendable counts the connections for which work can wait.
func (p *pool) lendable() int { return int(p.conns.Stat().TotalConns()) - int(p.kept.Load()) }

func (p *pool) beforeConnect(ctx context.Context, conn *pgx.ConnConfig) error {
	if ctx.Value(evicting{}) != nil {
		return connlimit.ErrFull
	}

	open := p.owner.open()
	if !slices.ContainsFunc(p.owner.pools.All(), (*pool).connected) {
		open = 1 // the others may be abandoned attempts to reach a dead server
	}
	if err := p.owner.limit.Check(open + int(p.owner.probes.Load())); err != nil {
		return err
	}

	// A pooler would set the name again whenever a session changes between two of them.
	server := p.server.Load()
	if view := p.view.Load(); view != nil && (server == nil || server.OwnSession) {
		conn.RuntimeParams[nameSetting] = view.name
	}
	if err := p.route.beginSession(ctx, conn); err != nil {
		return err
	}

	conn.DefaultQueryExecMode = pgx.QueryExecModeCacheStatement
	if server != nil && server.Proxied {
		conn.DefaultQueryExecMode = pgx.QueryExecModeCacheDescribe // it keeps nothing in the session
	}
	return nil
}

func (p *pool) afterConnect(ctx context.Context, conn *pgx.Conn) error {
	if known := p.server.Load(); known == nil || !known.Proxied {
		if err := p.describe(ctx, conn); err != nil {
			return err
		}
	}

	s := sessionOf(conn)
	s.server = *p.server.Load()
	if s.server.Proxied && conn.Config().DefaultQueryExecMode == pgx.QueryExecModeCacheStatement {
		return errProxied
	}

	if err := p.config.afterConnect(ctx, conn); err != nil || !p.config.own {
		return err
	}
	return s.keepHookSettings(ctx, conn)
}

// describe asks the server about itself and its limits.
func (p *pool) describe(ctx context.Context, conn *pgx.Conn) error {
	const about = `SELECT pg_catalog.pg_backend_pid() <> $1::bigint, current_setting('server_version_num')::int, current_setting('server_encoding'),
		current_setting('crdb_version', true) IS NOT NULL`
	const limits = `SELECT least(current_setting('max_connections')::int - current_setting('superuser_reserved_connections')::int,
		(SELECT nullif(rolconnlimit, -1) FROM pg_catalog.pg_roles WHERE rolname = session_user),
		(SELECT nullif(datconnlimit, -1) FROM pg_catalog.pg_database WHERE datname = current_database()))`

	var s Server
	err := conn.QueryRow(ctx, about, pgx.QueryExecModeExec, conn.PgConn().PID()).Scan(&s.Proxied, &s.Version, &s.Encoding, &s.CockroachDB)
	if err != nil {
		return err
	}

	var serverMax int
	if p.server.Load() == nil && conn.QueryRow(ctx, limits, pgx.QueryExecModeExec).Scan(&serverMax) == nil { // a provider may hide its catalogs
		p.owner.limit.SetServerMax(serverMax)
	}

	s.OwnSession = !s.Proxied
	if s.Proxied {
		next := p.config.Pool.ConnConfig.Copy()
		if err := p.route.beforeConnect(ctx, next); err != nil {
			return err
		}
		if s.OwnSession, err = pgaddress.OwnSession(ctx, conn.PgConn(), &next.Config); err != nil {
			return err
		}
	}

	if !p.server.CompareAndSwap(nil, &s) && !p.server.Load().Proxied && !s.OwnSession {
		return errors.New("the address was direct, and now leads to a pooler: restart this process")
	}
	return nil
}
