package mysql

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"net"

	"github.com/waltz-log/waltz/applier/internal/guard"
)

// driverConn has the methods of the driver's connections that database/sql uses.
type driverConn interface {
	driver.Conn
	driver.ConnBeginTx
	driver.ConnPrepareContext
	driver.ExecerContext
	driver.QueryerContext
	driver.NamedValueChecker
	driver.Pinger
	driver.SessionResetter
	driver.Validator
}

// link is a connection of the driver, together with its network connection.
//
// To watch a context, the driver hands it to another goroutine and back for each
// statement. That costs as much as a small statement. So the driver gets contexts
// that never end, and when the real context ends, the network connection is closed.
type link struct {
	driverConn
	net net.Conn
}

// dialing stores the network connection that the driver makes.
type dialing struct{ conn net.Conn }

func (d *dialing) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	var dialer net.Dialer
	c, err := dialer.DialContext(ctx, network, addr)
	d.conn = c
	return c, err
}

// cutAfter closes the network connection when ctx ends. stop ends that, and returns
// false if the connection was closed already.
func cutAfter(ctx context.Context, c *sql.Conn) (stop func() bool, err error) {
	err = c.Raw(func(dc any) error {
		network := dc.(*link).net
		stop = context.AfterFunc(ctx, func() { _ = network.Close() }) // the waiting call gets the error
		return nil
	})
	return stop, err
}

// ExecContext implements driver.ExecerContext.
func (l *link) ExecContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Result, error) {
	r, err := guard.Exec(ctx, l.driverConn, query, args)
	return r, withSetting(err)
}

// QueryContext implements driver.QueryerContext.
func (l *link) QueryContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Rows, error) {
	return guard.Query(ctx, l.driverConn, query, args)
}

// PrepareContext implements driver.ConnPrepareContext.
func (l *link) PrepareContext(ctx context.Context, query string) (driver.Stmt, error) {
	return guard.Prepare(ctx, l.driverConn, query)
}
