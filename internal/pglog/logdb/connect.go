package logdb

import (
	"cmp"
	"context"
	"errors"
	"net"
	"regexp"
	"strings"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/waltz-log/waltz/internal/sql/grace"
	"github.com/waltz-log/waltz/internal/sql/pgaddress"
	"github.com/waltz-log/waltz/internal/sql/pgdial"
	"github.com/waltz-log/waltz/internal/sql/primary"
)

// schemaName matches names that are safe anywhere in a migration, even in the body of a function.
var schemaName = regexp.MustCompile(`^[a-z_][a-z0-9_]{0,62}$`)

// viewParameters are settings in an address that concern only views. Poolers refuse them.
var viewParameters = []string{"search_path", "statement_timeout", "lock_timeout", "idle_in_transaction_session_timeout", "transaction_timeout"}

// configure reads an address. It sets the schema, and returns what all connections have in common.
func (db *DB) configure(address string) (*pgxpool.Config, error) {
	a, err := pgaddress.Parse(address, pgdial.KeepAlive())
	if err != nil {
		return nil, err
	}
	db.schema = pgaddress.LogSchema(address)
	if !schemaName.MatchString(db.schema) {
		return nil, errors.New("log-schema must have at most 63 lower-case letters, digits and underscores, and must not begin with a digit")
	}
	c := a.Config.ConnConfig
	if db.schema == "public" || db.schema == a.Schema || db.schema == c.RuntimeParams["search_path"] {
		return nil, errors.New("the log needs a schema of its own: set log-schema to another one than public and that of the views")
	}
	for _, name := range viewParameters {
		delete(c.RuntimeParams, name)
	}
	c.RuntimeParams["application_name"] = cmp.Or(c.RuntimeParams["application_name"], "waltz log")
	c.ConnectTimeout = cmp.Or(c.ConnectTimeout, pgdial.ConnectTimeout(&c.Config))
	c.DialFunc = pgdial.Watched(c.DialFunc, a.KeepAlive)
	c.DefaultQueryExecMode = pgx.QueryExecModeCacheDescribe // it keeps nothing in the session
	c.StatementCacheCapacity = 128
	c.DescriptionCacheCapacity = 128
	c.OnNotice = noteUnreplicated
	if c.ValidateConnect == nil {
		c.ValidateConnect = pgconn.ValidateConnectTargetSessionAttrsPrimary
	}
	pgaddress.CancelLate(&c.Config)
	a.Config.BeforeConnect = db.limitCancel
	_, err = primary.ParsePeriod(c.RuntimeParams[primary.PeriodParameter])
	return a.Config, err
}

// limitCancel limits the cancel request that the driver sends when it abandons a connection. If the
// server hangs, the request would hold a place in the pool for 15 seconds. A pooler gets no request,
// because PgBouncer 1.18 can crash when it gets several at once.
func (db *DB) limitCancel(_ context.Context, c *pgx.ConnConfig) error {
	var connected atomic.Bool
	c.AfterConnect = func(context.Context, *pgconn.PgConn) error {
		connected.Store(true)
		return nil
	}
	dial := c.DialFunc
	c.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
		if !connected.Load() {
			return dial(ctx, network, address)
		}
		if !db.direct.Load() {
			return nil, net.ErrClosed
		}
		ctx, cancel := context.WithTimeout(ctx, grace.Period)
		defer cancel()
		conn, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return conn, conn.SetDeadline(time.Now().Add(grace.Period))
	}
	return nil
}

// newPool returns a connected pool. If its sessions are its own, they get the settings and prepare statements.
func (db *DB) newPool(ctx context.Context, config *pgxpool.Config, size int32, settings []string) (*pgxpool.Pool, error) {
	c := config.Copy()
	c.MaxConns = size
	c.MinConns = 0
	c.MinIdleConns = 0
	c.MaxConnIdleTime = time.Minute
	c.BeforeClose = func(conn *pgx.Conn) {
		if conn.IsClosed() {
			conn.PgConn().Conn().Close() // the driver would wait for the server to hang up
		}
	}
	if db.direct.Load() {
		c.ConnConfig.DefaultQueryExecMode = pgx.QueryExecModeCacheStatement
		c.AfterConnect = func(ctx context.Context, conn *pgx.Conn) error {
			_, err := conn.Exec(ctx, strings.Join(settings, ";")+"; SET default_transaction_isolation = 'read committed'; SET jit = off")
			return err
		}
	}
	pool, err := pgxpool.NewWithConfig(context.WithoutCancel(ctx), c)
	if err != nil {
		return nil, err
	}
	if err := pool.Ping(ctx); err != nil {
		pgdial.ClosePool(pool)
		return nil, err
	}
	return pool, nil
}
