package mysql

import (
	"context"
	"database/sql/driver"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math"
	"strings"
	"sync/atomic"
	"time"

	mysql "github.com/go-sql-driver/mysql"

	"github.com/waltz-log/waltz/internal/sql/connlimit"
	"github.com/waltz-log/waltz/internal/sql/grace"
)

// role says what a connection is used for.
type role int

const (
	writes role = iota // READ COMMITTED
	reads              // REPEATABLE READ: snapshots
)

// level returns the isolation level of a role.
func (r role) level() string {
	if r == reads {
		return "REPEATABLE-READ"
	}
	return "READ-COMMITTED"
}

// connector makes connections with the settings that this package relies on. It sets
// them, and then asks the server whether they are set.
type connector struct {
	config  *mysql.Config
	role    role
	session session
	address string // without the password
	log     *slog.Logger
	multi   bool        // connections accept multi-statement texts, if those reach the server
	warned  atomic.Bool // that they don't

	route    *route
	account  *account
	returned chan *pooled // passes a connection to work that waits for one
	closed   atomic.Bool
	leave    []func()
}

// connector returns a connector that adds some connections to the limit of the process. The caller closes it.
func (a *address) connector(r role, work int) *connector {
	c := &connector{config: a.config.Clone(), role: r, session: a.session, address: a.text, log: a.log, returned: make(chan *pooled)}
	// A write in a snapshot is a mistake, and not a sign of a failover.
	c.config.RejectReadOnly = r == writes

	var leaveRoute, leaveAccount func()
	c.route, leaveRoute = routes.Use(a.login, a.newRoute)
	c.account, leaveAccount = accounts.Use([3]string{a.config.User, a.config.Addr, a.config.DBName}, func() *account { return new(account) })
	leaveLimit := c.account.limit.Join(connlimit.Share{Total: a.total, Work: work, Log: true}) // the probes take the place of a log
	c.leave = []func(){leaveLimit, leaveAccount, leaveRoute}
	return c
}

// Driver implements driver.Connector.
func (c *connector) Driver() driver.Driver { return &mysql.MySQLDriver{} }

// Connect implements driver.Connector. Some other servers accept the connection and
// then say nothing. For example, PostgreSQL waits for the client to speak first. So
// Connect gives up after the timeout.
func (c *connector) Connect(ctx context.Context) (driver.Conn, error) {
	ctx, release := grace.Context(ctx)
	defer release()
	defer connlimit.Connecting(c.log, c.address, "MariaDB or MySQL")()
	limited, cancel := context.WithTimeout(ctx, c.config.Timeout)
	defer cancel()
	conn, err := c.connect(limited)
	if err != nil && limited.Err() != nil && ctx.Err() == nil {
		return nil, &silentError{c.config.Addr, c.config.Timeout}
	}
	return conn, err
}

// silentError means that nothing has answered in time. It is a network error, so the
// applier tries again.
type silentError struct {
	addr  string
	after time.Duration
}

func (e *silentError) Error() string {
	return fmt.Sprintf("connect to %s: no answer for %s: check that a MariaDB or MySQL server is there, and not another program", e.addr, e.after)
}

// Timeout and Temporary implement net.Error.
func (e *silentError) Timeout() bool   { return true }
func (e *silentError) Temporary() bool { return true }

func (c *connector) connect(ctx context.Context) (driver.Conn, error) {
	if !c.multi {
		return c.connectWith(ctx, c.config)
	}

	config := c.config.Clone()
	config.MultiStatements = true
	conn, refusal := c.connectWith(ctx, config)
	if !errors.Is(refusal, errNoPipeline) {
		return conn, refusal
	}

	// The next connection tries again, because it may take another way.
	conn, err := c.connectWith(ctx, c.config)
	if err == nil && c.log != nil && !c.warned.Swap(true) {
		c.log.Warn("each statement waits for its answer, which is slower", "database", c.address, "error", refusal)
	}
	return conn, err
}

func (c *connector) connectWith(ctx context.Context, config *mysql.Config) (driver.Conn, error) {
	conn, err := c.route.logIn(ctx, config)
	if err != nil {
		return nil, err
	}
	err = c.settle(ctx, conn, conn.facts.server)
	if err == nil && conn.multi {
		err = probePipeline(ctx, conn)
	}
	if err == nil {
		err = track(ctx, c.route.watcher, conn)
	}
	if err != nil {
		_ = conn.Close() // the error that matters is err
		return nil, err
	}
	return conn, nil
}

// Close is called when a pool is closed. Of pools that share a connector, the first one closes it.
func (c *connector) Close() error {
	if c.closed.Swap(true) {
		return nil
	}

	own := func(p *pooled) bool { return p.owner == c }
	for p := c.account.removeIdle(own); p != nil; p = c.account.removeIdle(own) {
		c.account.drop(p)
	}
	for _, leave := range c.leave {
		leave()
	}
	return nil
}

// settle sets the variables that this package relies on, and checks them.
func (c *connector) settle(ctx context.Context, conn driver.Conn, s server) error {
	if _, err := conn.(driver.ExecerContext).ExecContext(ctx, c.set(s), nil); err != nil {
		return err
	}
	return c.check(ctx, conn, s)
}

// set returns the statement that sets all variables. Autocommit stays on, because the
// package begins SQL transactions itself.
func (c *connector) set(s server) string {
	idle := ""
	if c.role == writes && c.session.idle > 0 {
		idle = fmt.Sprintf(", %s = %d", s.idle(), c.session.idle)
	}
	return fmt.Sprintf("SET SESSION sql_mode = '%s', time_zone = '+00:00', autocommit = 1, %s = '%s', innodb_lock_wait_timeout = %d%s, %s",
		c.session.mode, s.isolation(), c.role.level(), c.session.lockWait, idle, complete)
}

// complete sets the variables with which a server would refuse a correct statement, cut its result,
// or skip a check. A statement that works without them has the same result with them. Variables that
// choose among correct results, such as div_precision_increment, stay as the server has them.
const complete = "sql_safe_updates = 0, sql_select_limit = 18446744073709551615, " +
	"max_join_size = 18446744073709551615, sql_big_selects = 1, unique_checks = 1, " +
	"group_concat_max_len = 1000000000, " +
	"max_sort_length = CAST(GREATEST(@@max_sort_length, 1024) AS UNSIGNED)" +
	// MySQL sorts JSON values with their rows, and needs room for 15 rows. It allocates only what it uses.
	" /*!80000 , sort_buffer_size = CAST(GREATEST(@@sort_buffer_size, 64 << 20) AS UNSIGNED) */"

// check asks the server which settings it uses. A proxy may not have passed them on.
func (c *connector) check(ctx context.Context, conn driver.Conn, s server) error {
	got, err := ask(ctx, conn, "SELECT @@autocommit, @@time_zone, @@"+s.isolation()+", @@character_set_client, @@character_set_connection, @@sql_mode, @@max_allowed_packet")
	if err != nil {
		return err
	}
	for i, want := range []struct{ setting, value string }{
		{"autocommit", "1"},
		{"time_zone", "+00:00"},
		{s.isolation(), c.role.level()},
		{"character_set_client", "utf8mb4"},
		{"character_set_connection", "utf8mb4"},
	} {
		if got[i] != want.value {
			return &SettingError{want.setting, got[i], want.value, "this connection has set it, but the server uses another value: check the proxy between this program and the server"}
		}
	}
	if err := checkMode(strings.ToUpper(got[5])); err != nil {
		return &SettingError{"sql_mode", got[5], c.session.mode, err.Error()}
	}
	packet := 0
	if _, err := fmt.Sscan(got[6], &packet); err != nil || packet < packetMin {
		return &SettingError{"max_allowed_packet", got[6], fmt.Sprintf("at least %d", packetMin), "change it on the server, with SET GLOBAL or in its configuration"}
	}
	return nil
}

// packetMin is the smallest max_allowed_packet with which the package's own
// statements work.
const packetMin = 64 << 10

// ask executes a query on a connection of the driver, and returns the first row as
// text.
func ask(ctx context.Context, conn driver.Conn, query string) (out []string, err error) {
	rows, err := conn.(driver.QueryerContext).QueryContext(ctx, query, nil)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, rows.Close()) }()
	values := make([]driver.Value, len(rows.Columns()))
	if err := rows.Next(values); err != nil {
		if errors.Is(err, io.EOF) {
			err = fmt.Errorf("no answer to %s", query)
		}
		return nil, err
	}
	for _, v := range values {
		if b, is := v.([]byte); is {
			v = string(b)
		}
		out = append(out, fmt.Sprint(v))
	}
	return out, nil
}

// Limits of the pools. Each partition that is applying a batch needs one connection,
// and so does each snapshot until it ends. If there are more partitions than
// connections, they take turns.
const (
	writesMax = 32
	readsMax  = 16
	// How long an unused connection is kept by [OpenDB], and within the limit of the process.
	privateIdleMax = 5 * time.Minute
	sharedIdleMax  = 15 * time.Second
)

// idleMax returns how long an unused connection is kept. It ends before the server would end the connection.
func (c *connector) idleMax(s server) time.Duration {
	if c.role == writes && c.session.idle > 0 && s.endsIdleConnections() {
		return min(sharedIdleMax, time.Duration(c.session.idle)*time.Second/2)
	}
	return sharedIdleMax
}

// facts are properties of a server that other code needs. Each connection has its own, because the
// address may move to a server with another version or other settings.
type facts struct {
	server
	packet int   // max_allowed_packet, in bytes
	flush  int64 // innodb_flush_log_at_trx_commit
}

func askFacts(ctx context.Context, conn driver.Conn) (f facts, err error) {
	got, err := ask(ctx, conn, "SELECT VERSION(), @@max_allowed_packet, @@innodb_flush_log_at_trx_commit LIMIT 1")
	if err != nil {
		return f, err
	}
	var packet int64
	if _, err := fmt.Sscan(got[1]+" "+got[2], &packet, &f.flush); err != nil {
		return f, fmt.Errorf("read the server's settings: %w", err)
	}
	f.packet = int(min(packet, math.MaxInt32))
	f.server, err = parseVersion(got[0])
	return f, err
}
