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
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"

	"github.com/waltz-log/waltz/applier/internal/tables"
	"github.com/waltz-log/waltz/internal/sql/grace"
	"github.com/waltz-log/waltz/internal/sql/primary"
	"github.com/waltz-log/waltz/internal/sql/primary/pgfollow"
)

// connectError says in one line why a connection failed. The driver's text has a line
// for each attempt, with and without TLS, and most of them say the same.
type connectError struct{ err *pgconn.ConnectError }

func (e *connectError) Error() string {
	return "connect as user " + e.err.Config.User + " to database " + e.err.Config.Database + ": " + e.cause()
}

func (e *connectError) Unwrap() error { return e.err }

// plainly returns an error of connecting with a text of one line. It does not change
// other errors.
func plainly(err error) error {
	if e, is := errors.AsType[*pgconn.ConnectError](err); is {
		return &connectError{e}
	}
	return err
}

// noTLS is the end of the driver's error if a server has no TLS. If the address allows
// it, the driver then tries again without TLS. So if there is another error, that one is
// the cause.
const noTLS = "server refused TLS connection"

// cause returns why the attempts failed. It leaves out texts that are the same.
func (e *connectError) cause() string {
	var causes []string
	for _, err := range tries(e.err.Unwrap()) {
		if c := oneTry(err); !slices.Contains(causes, c) {
			causes = append(causes, c)
		}
	}
	others := slices.DeleteFunc(slices.Clone(causes), func(c string) bool { return strings.HasSuffix(c, noTLS) })
	if len(others) > 0 {
		causes = others
	}
	return strings.Join(causes, "; ")
}

// joined is an error that wraps several others.
type joined interface {
	error
	Unwrap() []error
}

// tries returns the errors of all attempts to connect.
func tries(err error) []error {
	if several, is := errors.AsType[joined](err); is {
		return several.Unwrap()
	}
	return []error{err}
}

// oneTry says why one address failed: host:port and its answer.
func oneTry(err error) string {
	if dial, is := errors.AsType[*net.OpError](err); is && dial.Op == "dial" {
		return dial.Error()
	}
	text := strings.ReplaceAll(err.Error(), "\n", "; ")
	address, _, found := strings.Cut(text, " (")
	if answer, is := errors.AsType[*pgconn.PgError](err); is && found {
		return address + ": " + answer.Error()
	}
	return text
}

// lostText says what happened to a connection. It returns "" for errors that may
// contain values of rows.
func lostText(err error) string {
	if e, is := errors.AsType[*pgconn.ConnectError](err); is {
		return (&connectError{e}).cause()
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

// hooks call the functions of a configuration for each new connection.
type hooks struct{ c *pgxpool.Config }

// before calls BeforeConnect. It gets a copy to change, as in a pool.
func (h hooks) before(ctx context.Context, own *pgx.ConnConfig) error {
	if h.c.BeforeConnect == nil {
		return nil
	}
	changed := own.Copy()
	err := h.c.BeforeConnect(ctx, changed)
	*own = *changed
	return err
}

// after calls AfterConnect. If that fails, it closes the connection.
func (h hooks) after(ctx context.Context, conn *pgx.Conn) error {
	if h.c.AfterConnect == nil {
		return nil
	}
	err := h.c.AfterConnect(ctx, conn)
	if err != nil {
		_ = conn.Close(ctx) // the error that matters is err
	}
	return err
}

// connectOnce makes a connection that belongs to no pool.
func connectOnce(ctx context.Context, c *pgxpool.Config) (*pgx.Conn, error) {
	ctx, release := grace.Context(ctx)
	defer release()
	own := c.ConnConfig.Copy()
	if err := (hooks{c}).before(ctx, own); err != nil {
		return nil, err
	}
	conn, err := pgx.ConnectConfig(ctx, own)
	if err != nil {
		return nil, err
	}
	return conn, hooks{c}.after(ctx, conn)
}

// standard returns a pool of database/sql that follows the primary. log may be nil.
func standard(c *pgxpool.Config, log *slog.Logger) *sql.DB {
	c, follower := follow(c, primary.Options{Logger: log})
	sent := c.ConnConfig.RuntimeParams
	sent["application_name"] = cmp.Or(sent["application_name"], "waltz") // pgaddress.OwnSession needs one
	return standardWith(c, follower, log)
}

// standardWith returns a pool of database/sql for the results of [follow]. The pool closes the follower.
func standardWith(c *pgxpool.Config, follower *pgfollow.Follower, log *slog.Logger) *sql.DB {
	h := hooks{c}
	made := stdlib.GetConnector(*c.ConnConfig, stdlib.OptionBeforeConnect(h.before), stdlib.OptionAfterConnect(h.after),
		stdlib.OptionShouldPing(shouldPing), stdlib.OptionResetSession(refuseRetired))
	db := sql.OpenDB(connector{made, follower, place(c), log})
	db.SetConnMaxLifetime(c.MaxConnLifetime)
	return db
}

// refuseRetired makes database/sql take another connection instead of a retired one.
func refuseRetired(_ context.Context, conn *pgx.Conn) error {
	if retired(conn) {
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
	return conn, plainly(err)
}
