package pgdial

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"log/slog"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"

	"github.com/waltz-log/waltz/internal/sql/connlimit"
	"github.com/waltz-log/waltz/internal/sql/grace"
	"github.com/waltz-log/waltz/internal/sql/pgaddress"
)

// OpenDB returns a pool of database/sql that borrows a connection for each statement, transaction or sql.Conn.
// Whoever changes a session must end it, by returning driver.ErrBadConn from sql.Conn.Raw.
func OpenDB(config Config, logger *slog.Logger) *sql.DB {
	return Open(config, Use{Logger: logger}).Group(connlimit.Work, 0, config.Timeouts).DB()
}

// DB is like [OpenDB] for a group. Closing the pool closes the group's client.
func (g *Group) DB() *sql.DB {
	db := sql.OpenDB(standardConnector{g.client, func(ctx context.Context) (driver.Conn, error) {
		conn, err := g.Acquire(ctx)
		if err != nil {
			return nil, err
		}
		return &borrowed{Conn: conn.standard, lent: conn}, nil
	}})
	db.SetMaxIdleConns(0)
	return db
}

// OpenPrivate returns a pool of database/sql with sessions of its own, outside of the limit.
func OpenPrivate(config Config) *sql.DB {
	if config.Schema != "" {
		return OpenDB(config, nil)
	}

	c := Open(config, Use{})
	r := c.pool.route
	usable := stdlib.OptionResetSession(func(_ context.Context, conn *pgx.Conn) error {
		if Stale(conn) {
			return driver.ErrBadConn
		}
		return nil
	})
	pings := stdlib.OptionShouldPing(func(_ context.Context, p stdlib.ShouldPingParams) bool {
		return p.IdleDuration > pingAfter && !Stale(p.Conn)
	})

	db := sql.OpenDB(standardConnector{c, func(ctx context.Context) (driver.Conn, error) {
		ctx, release := grace.Context(ctx)
		defer release()

		own := config.Pool.ConnConfig.Copy()
		own.DefaultQueryExecMode = pgx.QueryExecModeExec
		for name, value := range config.Timeouts {
			if value != "" {
				own.RuntimeParams[name] = value
			}
		}
		if err := r.beginSession(ctx, own); err != nil {
			return nil, err
		}

		made, err := stdlib.GetConnector(*own, usable, pings).Connect(ctx)
		if err != nil {
			return nil, r.explain(err)
		}

		conn := made.(*stdlib.Conn).Conn()
		err = config.afterConnect(ctx, conn)
		if err == nil {
			err = pgaddress.CheckNoLog(ctx, conn.PgConn(), "")
		}
		if err != nil {
			Disconnect(conn)
			return nil, err
		}
		return made, nil
	}})
	db.SetConnMaxLifetime(config.Pool.MaxConnLifetime)
	return db
}

// standardConnector implements driver.Connector.
type standardConnector struct {
	client  *Client
	connect func(context.Context) (driver.Conn, error)
}

func (c standardConnector) Driver() driver.Driver { return stdlib.GetDefaultDriver() }

func (c standardConnector) Connect(ctx context.Context) (driver.Conn, error) {
	if c.client.pool.server.Load() == nil {
		defer connlimit.Connecting(c.client.use.Logger, c.client.config.Place(), "PostgreSQL")()
	}
	return c.connect(ctx)
}

func (c standardConnector) Close() error {
	c.client.Close()
	return nil
}
