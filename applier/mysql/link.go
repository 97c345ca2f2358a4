package mysql

import (
	"context"
	"database/sql/driver"
	"net"
	"sync"
	"uuid"

	mysql "github.com/go-sql-driver/mysql"

	"github.com/waltz-log/waltz/applier/internal/guard"
	"github.com/waltz-log/waltz/internal/sql/grace"
	"github.com/waltz-log/waltz/internal/sql/primary"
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
	net     net.Conn
	facts   facts
	multi   bool          // the server executes all statements of a text
	tracked *primary.Conn // nil if no watcher tracks it
	closed  chan struct{}
	closing sync.Once
	release func() // of the last call's context
	start   *start // of a snapshot; the next query takes it along
}

// dial opens a connection, and reads the facts about its server.
func dial(ctx context.Context, config *mysql.Config) (*link, error) {
	l := &link{multi: config.MultiStatements, closed: make(chan struct{}), release: func() {}}
	config = config.Clone()
	config.DialFunc = func(ctx context.Context, network, addr string) (_ net.Conn, err error) {
		var dialer net.Dialer
		l.net, err = dialer.DialContext(ctx, network, addr)
		return l.net, err
	}
	one, err := mysql.NewConnector(config)
	if err != nil {
		return nil, err
	}
	made, err := one.Connect(ctx)
	if err != nil {
		return nil, err
	}
	l.driverConn = made.(driverConn)
	if l.facts, err = askFacts(ctx, l); err != nil {
		_ = l.Close() // the error that matters is err
		return nil, err
	}
	return l, nil
}

// Close implements driver.Conn. It never fails. The driver's only error is that the connection had ended already,
// as after the server's wait_timeout, and that says nothing about the work that was done.
func (l *link) Close() error {
	l.closing.Do(func() { close(l.closed) })
	l.release()
	_ = l.driverConn.Close()
	return nil
}

// interrupt closes the network connection. A call that is waiting gets an error.
func (l *link) interrupt() { _ = l.net.Close() }

// ResetSession implements driver.SessionResetter. The pool calls it before it uses a connection again.
func (l *link) ResetSession(ctx context.Context) error {
	if l.tracked.Retired() {
		return driver.ErrBadConn
	}
	return l.driverConn.ResetSession(ctx)
}

// late returns the context that the driver gets for a call. Rows use it until the next call.
func (l *link) late(ctx context.Context) context.Context {
	l.release()
	ctx, l.release = grace.Context(ctx)
	return ctx
}

// CheckNamedValue implements driver.NamedValueChecker. The driver would write NaN and infinity into the text, where
// the server takes them for the names of columns.
func (l *link) CheckNamedValue(v *driver.NamedValue) (err error) {
	switch v.Value.(type) {
	case uuid.UUID, *uuid.UUID: // the driver does not know the standard library's type
		v.Value, err = driver.DefaultParameterConverter.ConvertValue(v.Value)
		return err
	}

	if err := l.driverConn.CheckNamedValue(v); err != nil {
		return err
	}
	if f, is := v.Value.(float64); is && !finite(f) {
		return errNoNumber
	}
	return nil
}

// BeginTx implements driver.ConnBeginTx.
func (l *link) BeginTx(ctx context.Context, o driver.TxOptions) (driver.Tx, error) {
	return l.driverConn.BeginTx(l.late(ctx), o)
}

// ExecContext implements driver.ExecerContext.
func (l *link) ExecContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Result, error) {
	r, err := guard.Exec(l.late(ctx), single{link: l}, query, args)
	return r, withSetting(err)
}

// QueryContext implements driver.QueryerContext.
func (l *link) QueryContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Rows, error) {
	var next driver.QueryerContext = l.driverConn
	if ctx.Done() != nil {
		next = watching{l}
	}
	if l.start != nil {
		next = startingQuery{l.start, next}
		l.start = nil
	}
	return guard.Query(ctx, single{link: l, queryer: next}, query, args)
}

// PrepareContext implements driver.ConnPrepareContext.
func (l *link) PrepareContext(ctx context.Context, query string) (driver.Stmt, error) {
	return guard.Prepare(l.late(ctx), l.driverConn, query)
}
