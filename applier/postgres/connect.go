package postgres

import (
	"cmp"
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"io"
	"log/slog"
	"net"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"

	"github.com/waltz-log/waltz/applier/internal/tables"
	"github.com/waltz-log/waltz/internal/sql/grace"
	"github.com/waltz-log/waltz/internal/sql/pgdial"
	"github.com/waltz-log/waltz/internal/sql/primary"
	"github.com/waltz-log/waltz/internal/sql/primary/pgfollow"
)

// lostText says what happened to a connection. It returns "" for errors that may
// contain values of rows.
func lostText(err error) string {
	if e, is := errors.AsType[*pgconn.ConnectError](err); is {
		return pgdial.Cause(e)
	}
	if e, is := errors.AsType[*net.OpError](err); is {
		return e.Error()
	}
	for _, known := range []error{io.ErrUnexpectedEOF, io.EOF, net.ErrClosed, pgconn.ErrConnClosed, context.DeadlineExceeded} {
		if errors.Is(err, known) {
			return known.Error()
		}
	}
	return ""
}

// standard returns a pool of database/sql that follows the primary. log may be nil.
func standard(c *pgxpool.Config, log *slog.Logger) *sql.DB {
	c, follower := pgdial.Follow(c, primary.Options{Logger: log})
	sent := c.ConnConfig.RuntimeParams
	sent["application_name"] = cmp.Or(sent["application_name"], "waltz") // pgaddress.OwnSession needs one
	return standardWith(c, follower, log)
}

// standardWith returns a pool of database/sql for the results of [pgdial.Follow]. The pool closes the follower.
func standardWith(c *pgxpool.Config, follower *pgfollow.Follower, log *slog.Logger) *sql.DB {
	h := pgdial.Hooks{Config: c}
	made := stdlib.GetConnector(*c.ConnConfig, stdlib.OptionBeforeConnect(h.Before), stdlib.OptionAfterConnect(h.After),
		stdlib.OptionShouldPing(pgdial.ShouldPing), stdlib.OptionResetSession(refuseRetired))
	db := sql.OpenDB(connector{made, follower, pgdial.Place(c), log})
	db.SetConnMaxLifetime(c.MaxConnLifetime)
	return db
}

// refuseRetired makes database/sql take another connection instead of a retired one.
func refuseRetired(_ context.Context, conn *pgx.Conn) error {
	if pgdial.Retired(conn) {
		return driver.ErrBadConn
	}
	return nil
}

// connector makes connections for database/sql. Their errors have one line.
type connector struct {
	driver.Connector
	follower *pgfollow.Follower
	address  string       // without the password
	log      *slog.Logger // nil: slog's default
}

// Close is called when the pool is closed.
func (c connector) Close() error {
	c.follower.Close()
	return nil
}

// Connect implements driver.Connector.
func (c connector) Connect(ctx context.Context) (driver.Conn, error) {
	ctx, release := grace.Context(ctx)
	defer release()
	defer tables.Connecting(c.log, c.address, "PostgreSQL")()
	conn, err := c.Connector.Connect(ctx)
	return conn, pgdial.OneLine(err)
}
