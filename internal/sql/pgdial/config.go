package pgdial

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/waltz-log/waltz/internal/sql/connlimit"
	"github.com/waltz-log/waltz/internal/sql/pgaddress"
	"github.com/waltz-log/waltz/internal/sql/primary"
)

// SchemaParameter makes an address lead to the tables of a service's later version. Unlike search_path, it works behind a pooler.
const SchemaParameter = "version_schema"

// StatementsMax limits the statements that a connection keeps prepared or described.
const StatementsMax = 1024

// Settings are settings of a session. An empty value stands for the session's default.
type Settings map[string]string

// DefaultTimeouts returns the timeouts of a view, in milliseconds.
func DefaultTimeouts() Settings {
	return Settings{"statement_timeout": "60000", "lock_timeout": "10000", "idle_in_transaction_session_timeout": "10000", "transaction_timeout": "300000"}
}

// Config says how to connect.
type Config struct {
	Pool     *pgxpool.Config // its MaxConns is 0 unless the user has set it
	Timeouts Settings        // all of [DefaultTimeouts], with the values of the address
	Schema   string          // if set, it alone is in the search path

	routeKey     any
	poolKey      string
	own          bool   // the program has made Pool, so it may have hooks
	checked      string // the schema that the address names
	total        int
	period       time.Duration
	passwordFile string
	usesPassfile bool
}

// Parse reads an address.
func Parse(address string) (Config, error) {
	a, err := pgaddress.Parse(address, KeepAlive())
	if err != nil {
		return Config{}, err
	}
	if !a.Settings.Has("pool_max_conns") {
		a.Config.MaxConns = 0
	}

	c, err := newConfig(a.Config, a.KeepAlive)
	c.checked = a.Schema
	c.usesPassfile = a.Settings.Get("password") == ""

	for _, name := range []string{SchemaParameter, connlimit.Parameter, "pool_max_conns"} {
		a.Settings.Del(name)
	}
	c.poolKey = a.Schema + "?" + a.Settings.Encode()

	for name := range c.Timeouts {
		a.Settings.Del(name)
	}
	a.Settings.Del("search_path")
	c.routeKey = fmt.Sprint(a.Settings.Encode(), a.KeepAlive)
	return c, err
}

// Adopt takes a copy of a program's configuration.
func Adopt(given *pgxpool.Config) (Config, error) {
	if given.PrepareConn != nil || given.BeforeAcquire != nil { //nolint:staticcheck // it is deprecated, but still works
		return Config{}, errors.New("the configuration of the database has PrepareConn or BeforeAcquire, which a view can't call before each use of a connection: use AfterConnect")
	}

	c, err := newConfig(given.Copy(), KeepAlive())
	c.own = true
	c.routeKey = c.Pool // hooks can't be compared

	// The password file is read again only if the program has kept the parsed user, hosts and password.
	conn := c.Pool.ConnConfig
	if parsed, unreadable := pgx.ParseConfig(conn.ConnString()); unreadable == nil {
		c.usesPassfile = Endpoint(parsed) == Endpoint(conn) && parsed.Password == conn.Password
	}
	return c, err
}

// newConfig takes Waltz's own parameters out of a configuration, and adds what all connections need.
func newConfig(pool *pgxpool.Config, keepAlive net.KeepAliveConfig) (Config, error) {
	conn := pool.ConnConfig
	take := func(name string) string {
		defer delete(conn.RuntimeParams, name)
		return conn.RuntimeParams[name]
	}

	c := Config{Pool: pool, Timeouts: Settings{}, Schema: take(SchemaParameter), passwordFile: take(connlimit.PasswordParameter)}
	for name := range DefaultTimeouts() { // poolers refuse them at the start of a connection
		c.Timeouts[name] = take(name)
	}

	var badTotal, badPeriod error
	c.total, badTotal = connlimit.Parse(take(connlimit.Parameter))
	c.period, badPeriod = primary.ParsePeriod(take(primary.PeriodParameter))
	if err := errors.Join(badTotal, badPeriod); err != nil {
		return c, fmt.Errorf("address of a database: %w", err)
	}

	pgaddress.CancelLate(&conn.Config)
	conn.ConnectTimeout = cmp.Or(conn.ConnectTimeout, ConnectTimeout(&conn.Config))
	conn.DialFunc = Watched(conn.DialFunc, keepAlive)

	// Without these caches, the driver refuses the queries of handlers.
	conn.StatementCacheCapacity = cmp.Or(conn.StatementCacheCapacity, StatementsMax)
	conn.DescriptionCacheCapacity = cmp.Or(conn.DescriptionCacheCapacity, StatementsMax)
	return c, nil
}

// Place returns the address without user and password, for errors.
func (c Config) Place() string {
	conn := c.Pool.ConnConfig
	return fmt.Sprintf("postgres://%s:%d/%s", conn.Host, conn.Port, conn.Database)
}

// Endpoint returns the parts of a configuration that choose the database. Some proxies route by the user.
func Endpoint(c *pgx.ConnConfig) string {
	hosts := []string{fmt.Sprintf("%s:%d", c.Host, c.Port)}
	for _, other := range c.Fallbacks {
		hosts = append(hosts, fmt.Sprintf("%s:%d", other.Host, other.Port))
	}

	slices.Sort(hosts)
	return fmt.Sprintf("%s@%s/%s", c.User, strings.Join(slices.Compact(hosts), ","), c.Database)
}

// afterConnect calls the program's hook, and checks that the connection has the schema of the address.
func (c Config) afterConnect(ctx context.Context, conn *pgx.Conn) error {
	sent := conn.Config().RuntimeParams
	dropped := pgaddress.CheckPath(ctx, conn.PgConn(), sent, pgaddress.Creates)

	if hook := c.Pool.AfterConnect; hook != nil {
		if err := hook(ctx, conn); err != nil {
			return err
		}
	}

	if err := pgaddress.CheckSchema(ctx, conn.PgConn(), c.checked); err != nil || dropped == nil {
		return err
	}
	return pgaddress.CheckPath(ctx, conn.PgConn(), sent, pgaddress.Creates) // the program may have set it again
}

// Path returns the search path of Schema, or "".
func (c Config) Path() string {
	if c.Schema == "" {
		return ""
	}
	return pgx.Identifier{c.Schema}.Sanitize()
}
