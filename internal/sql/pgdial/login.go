package pgdial

import (
	"context"

	"github.com/jackc/pgx/v5"

	"github.com/waltz-log/waltz/internal/sql/connlimit"
	"github.com/waltz-log/waltz/internal/sql/pgaddress"
)

// Login gives the current password to a caller that keeps its own sessions, outside of the limit.
// It holds nothing open, and may be used concurrently.
type Login struct{ config Config }

// loginRoutes has the routes of this process's logins, by address and [Endpoint]. So if a caller
// asks one standby of an address, a refusal there pauses no other login.
var loginRoutes connlimit.Shared[[2]any, *route]

// NewLogin returns the login of an address, and takes the parameter for the password out of a.Config.
func NewLogin(a *pgaddress.Address) Login {
	sent := a.Config.ConnConfig.RuntimeParams
	c := Config{Pool: a.Config, routeKey: a.Settings.Encode(), passwordFile: sent[connlimit.PasswordParameter], usesPassfile: a.Settings.Get("password") == ""}
	delete(sent, connlimit.PasswordParameter)
	return Login{c}
}

// Remember makes all logins to this address share their outcomes, until forget is called. They then
// pause after a refusal, and a refusal after a success is [Transient].
func (l Login) Remember() (forget func()) {
	_, forget = l.route(l.config.Pool.ConnConfig)
	return forget
}

// Connect completes the configuration of one connection, and calls connect unless logins are pausing.
func (l Login) Connect(ctx context.Context, conn *pgx.ConnConfig, connect func() error) error {
	r, leave := l.route(conn)
	defer leave()

	if err := r.beforeConnect(ctx, conn); err != nil {
		return err
	}
	return r.explain(connect())
}

// Prepare is like [Login.Connect], for a connection that another package makes.
func (l Login) Prepare(ctx context.Context, conn *pgx.ConnConfig) error {
	return l.Connect(ctx, conn, func() error { return nil })
}

func (l Login) route(conn *pgx.ConnConfig) (_ *route, leave func()) {
	return loginRoutes.Use([2]any{l.config.routeKey, Endpoint(conn)}, func() *route { return newRoute(nil, l.config) })
}
