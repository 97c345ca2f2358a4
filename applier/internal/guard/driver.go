package guard

import (
	"context"
	"database/sql/driver"
	"errors"
	"io"
)

// key is the key of the guard in a statement's context. The package's own statements
// have no guard.
type key struct{}

// of returns the guard of a statement, or nil if it has none.
func of(ctx context.Context) *Guard {
	g, _ := ctx.Value(key{}).(*Guard)
	return g
}

// Exec executes a statement on a driver's connection.
func Exec(ctx context.Context, c driver.ExecerContext, query string, args []driver.NamedValue) (driver.Result, error) {
	g := of(ctx)
	if err := g.begin(query); err != nil {
		return nil, err
	}
	r, err := c.ExecContext(ctx, query, args)
	return r, g.done(err)
}

// Query executes a query on a driver's connection.
func Query(ctx context.Context, c driver.QueryerContext, query string, args []driver.NamedValue) (driver.Rows, error) {
	g := of(ctx)
	if err := g.begin(query); err != nil {
		return nil, err
	}
	return g.guarded(c.QueryContext(ctx, query, args))
}

// Prepare prepares a statement on a driver's connection.
func Prepare(ctx context.Context, c driver.ConnPrepareContext, query string) (driver.Stmt, error) {
	g := of(ctx)
	if err := g.begin(query); err != nil {
		return nil, err
	}
	s, err := c.PrepareContext(ctx, query)
	if g == nil || err != nil {
		return s, g.note(err)
	}
	return &statement{s.(driverStatement), g, query}, nil
}

// errRowsOpen is for connections that can't execute a statement while rows are open.
var errRowsOpen = &EscapeError{"a statement was sent while the rows of the last query are open: read them to their end, or close them first"}

// begin returns an error if the handler must not execute this text now.
func (g *Guard) begin(query string) error {
	if g == nil {
		return nil
	}
	if err := g.Open(); err != nil {
		return err
	}
	if g.One && g.count(0) > 0 {
		return g.Fail(errRowsOpen)
	}
	if err := g.Text(query); err != nil {
		return g.Fail(err)
	}
	return nil
}

// note stores an error of the driver, and returns it. ErrSkip is not an error: it makes
// database/sql execute the statement in another way.
func (g *Guard) note(err error) error {
	if g == nil || err == nil || errors.Is(err, driver.ErrSkip) {
		return err
	}
	if end := g.over(); end != nil && !errors.Is(err, end) { // err is only a consequence of that
		err = Ended(end, err)
	}
	return g.Fail(err)
}

// done is called after each statement that is not a query.
func (g *Guard) done(err error) error {
	if g != nil && err == nil && g.Told != nil {
		g.Told()
	}
	return g.note(err)
}

// guarded returns the rows of a query in a form that reports errors to the guard.
func (g *Guard) guarded(r driver.Rows, err error) (driver.Rows, error) {
	if g == nil || err != nil {
		return r, g.note(err)
	}
	g.count(1)
	return &rows{r.(driverRows), g, false}, nil
}

// driverRows has the methods of the drivers' rows that database/sql uses.
type driverRows interface {
	driver.Rows
	driver.RowsColumnTypeDatabaseTypeName
	driver.RowsColumnTypeNullable
	driver.RowsColumnTypePrecisionScale
	driver.RowsColumnTypeScanType
}

// rows report errors to the guard.
type rows struct {
	driverRows
	g      *Guard
	closed bool
}

func (r *rows) Next(values []driver.Value) error {
	if err := r.g.over(); err != nil {
		return r.g.Fail(err)
	}
	err := r.driverRows.Next(values)
	if errors.Is(err, io.EOF) {
		return err
	}
	return r.g.note(err)
}

func (r *rows) Close() error {
	if r.closed {
		return nil
	}
	r.closed = true
	r.g.count(-1)
	r.g.noteDeadline()
	return r.g.note(r.driverRows.Close())
}

type driverStatement interface {
	driver.Stmt
	driver.StmtExecContext
	driver.StmtQueryContext
}

// statement is a statement that a handler has prepared.
type statement struct {
	driverStatement
	g     *Guard
	query string
}

// CheckNamedValue converts an argument as database/sql would. But it also reports an
// error to the guard.
func (s *statement) CheckNamedValue(v *driver.NamedValue) (err error) {
	if checker, is := s.driverStatement.(driver.NamedValueChecker); is {
		return s.g.note(checker.CheckNamedValue(v))
	}
	v.Value, err = driver.DefaultParameterConverter.ConvertValue(v.Value)
	return s.g.note(err)
}

func (s *statement) ExecContext(ctx context.Context, args []driver.NamedValue) (driver.Result, error) {
	if err := s.g.begin(s.query); err != nil {
		return nil, err
	}
	r, err := s.driverStatement.ExecContext(ctx, args)
	return r, s.g.done(err)
}

func (s *statement) QueryContext(ctx context.Context, args []driver.NamedValue) (driver.Rows, error) {
	if err := s.g.begin(s.query); err != nil {
		return nil, err
	}
	return s.g.guarded(s.driverStatement.QueryContext(ctx, args))
}
