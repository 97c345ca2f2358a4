package pgdial

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/waltz-log/waltz/internal/sql/connlimit"
	"github.com/waltz-log/waltz/internal/sql/primary"
	"github.com/waltz-log/waltz/internal/sql/primary/pgfollow"
)

// passwordHooks has a BeforeConnect for some endpoints. An entry outlives the clients, because a log is opened before its views.
var passwordHooks sync.Map

// SharePassword makes the password that a hook sets that of all addresses with the same [Endpoint] in this process.
func SharePassword(c *pgx.ConnConfig, hook func(context.Context, *pgx.ConnConfig) error) {
	if hook != nil {
		passwordHooks.Store(Endpoint(c), hook)
	}
}

// route logs in to an address, and watches where it leads.
type route struct {
	config   Config
	logins   *connlimit.Logins
	follower *pgfollow.Follower
	logger   atomic.Pointer[slog.Logger]

	mu      sync.Mutex
	clients []*Client
}

// newRoute starts a route. owner may be nil if the configuration has no period, so that nothing is probed.
func newRoute(owner *connector, c Config) *route {
	r := &route{config: c, logins: connlimit.NewLogins(c.Place())}

	o := primary.Options{Period: c.period, Address: c.Place()}
	o.AroundProbe = func(ctx context.Context, probe func() error) {
		if !r.logins.Failing() { // otherwise nothing could replace a connection that makes room
			defer owner.admitProbe(ctx)()
		}
		_ = r.explain(probe()) // the watcher has the error
	}

	r.follower = pgfollow.New(o, func(ctx context.Context) (*pgconn.Config, error) {
		conn := c.Pool.ConnConfig.Copy()
		return &conn.Config, r.beforeConnect(ctx, conn)
	})
	return r
}

// Close stops the watcher.
func (r *route) Close() {
	r.follower.Close()
	r.logins.Close()
}

// setClient adds or removes a client. The latest one with a logger gets the route's log output.
func (r *route) setClient(c *Client, open bool) {
	r.mu.Lock()
	defer r.mu.Unlock()

	r.clients = slices.DeleteFunc(r.clients, func(other *Client) bool { return other == c })
	if open {
		r.clients = append(r.clients, c)
	}

	var writes bool
	var logger *slog.Logger
	for _, c := range r.clients {
		writes = writes || c.use.Writes
		logger = cmp.Or(c.use.Logger, logger)
	}
	r.logger.Store(logger)
	r.follower.Reconfigure(writes, logger)
}

// beforeConnect completes the configuration of one connection, unless logins are pausing.
func (r *route) beforeConnect(ctx context.Context, conn *pgx.ConnConfig) error {
	conn.RuntimeParams[nameSetting] = cmp.Or(conn.RuntimeParams[nameSetting], "waltz") // pgaddress.OwnSession needs one

	if err := r.callHooks(ctx, conn); err != nil {
		if ctx.Err() != nil {
			return err
		}
		return r.logins.Refused(err, r.logger.Load())
	}

	next := conn.AfterConnect
	conn.AfterConnect = func(ctx context.Context, made *pgconn.PgConn) error {
		r.logins.Succeeded()
		if next == nil {
			return nil
		}
		return next(ctx, made)
	}
	return r.logins.Begin(conn.Password)
}

// callHooks sets the current password. A program's own hook may change more.
func (r *route) callHooks(ctx context.Context, conn *pgx.ConnConfig) (err error) {
	c := r.config
	shared, _ := passwordHooks.Load(Endpoint(c.Pool.ConnConfig)) // conn may have only one of the hosts
	lacksPassword := conn.Password == "" && c.Pool.BeforeConnect == nil
	takesShared := !c.own || lacksPassword

	switch {
	case c.passwordFile != "":
		conn.Password, err = connlimit.ReadPassword(c.passwordFile)
	case shared != nil && takesShared:
		changed := conn.Copy()
		err = shared.(func(context.Context, *pgx.ConnConfig) error)(ctx, changed)
		if err != nil && conn.Password != "" {
			return nil // the hook's owner may have ended, and the address has a password of its own
		}
		if Endpoint(changed) == Endpoint(conn) {
			conn.Password = changed.Password
		}
	case c.usesPassfile:
		if again, err := pgconn.ParseConfig(conn.ConnString()); err == nil { // otherwise the first password may still do
			conn.Password = cmp.Or(again.Password, conn.Password)
		}
	}

	if err != nil || c.Pool.BeforeConnect == nil {
		return err
	}
	return c.Pool.BeforeConnect(ctx, conn)
}

// explain records an error of connecting, and returns it in one line.
func (r *route) explain(err error) error {
	err = OneLine(err)
	if refusesLogin(err) {
		return r.logins.Refused(err, r.logger.Load())
	}
	return err
}

// Follower returns the follower of the client's address.
func (c *Client) Follower() *pgfollow.Follower { return c.pool.route.follower }
