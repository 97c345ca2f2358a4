package sqlite

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/waltz-log/waltz/applier/internal/guard"
)

// statementsMax is the largest number of prepared statements of a connection.
const statementsMax = 1024

// driverConn has the methods of the driver's connections that database/sql uses.
type driverConn interface {
	driver.Conn
	driver.ConnBeginTx
	driver.ConnPrepareContext
	driver.Pinger
	driver.SessionResetter
	driver.Validator
}

// session is a connection that keeps its prepared statements. Steps and snapshots use
// it directly, which saves the work that database/sql does for each statement.
// Handlers and readers use it through database/sql.
//
// The driver gets a context that never ends. Otherwise it would start a goroutine for
// each statement, which costs more than a small statement. So the code that uses a
// session checks its own context between statements and between rows.
type session struct {
	driverConn
	pooled   *sql.Conn // the same connection for database/sql; nil while it is in the pool
	prepared map[string]*statement
	args     []driver.NamedValue // arguments of the current statement
	attached string              // the schema of a file that the current snapshot has attached
}

type statement struct {
	driver.Stmt
	exec    driver.StmtExecContext
	query   driver.StmtQueryContext
	busy    bool // its rows are open, so it can't be executed again now
	checked bool // its text was checked, and handlers may execute it
}

// sessions is a connector that returns sessions.
type sessions struct{ driver.Connector }

// Connect implements driver.Connector.
func (c sessions) Connect(ctx context.Context) (driver.Conn, error) {
	conn, err := c.Connector.Connect(ctx)
	if err != nil {
		return nil, err
	}
	return &session{driverConn: conn.(driverConn), prepared: make(map[string]*statement)}, nil
}

// openSession takes a connection out of a pool and keeps it.
func openSession(pool *sql.DB) (s *session, err error) {
	c, err := pool.Conn(context.Background())
	if err != nil {
		return nil, err
	}
	err = c.Raw(func(conn any) error {
		s = conn.(*session)
		s.pooled = c
		return nil
	})
	return s, err
}

// discard closes the connection. It does not go back to its pool.
func (s *session) discard() { _ = s.pooled.Raw(func(any) error { return driver.ErrBadConn }) }

// Close implements driver.Conn.
func (s *session) Close() error {
	var err error
	for _, st := range s.prepared {
		err = errors.Join(err, st.Close())
	}
	return errors.Join(err, s.driverConn.Close())
}

// handle returns the handle for a handler or a reader.
func (s *session) handle(ctx context.Context, told func()) *guard.Handle {
	h := guard.NewHandle(ctx, s.pooled, &guard.Guard{Watcher: guard.WatcherOf(ctx), Text: s.allowed, Told: told})
	h.Direct = s.run
	return h
}

// allowed returns an error if a handler may not execute this text. Each text is
// checked once.
func (s *session) allowed(query string) error {
	st := s.prepared[query]
	if st != nil && st.checked {
		return nil
	}
	err := guard.Statement(query)
	if err == nil && st != nil {
		st.checked = true
	}
	return err
}

// ExecContext implements driver.ExecerContext.
func (s *session) ExecContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Result, error) {
	return guard.Exec(ctx, statements{s}, query, args)
}

// QueryContext implements driver.QueryerContext.
func (s *session) QueryContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Rows, error) {
	return guard.Query(ctx, statements{s}, query, args)
}

// PrepareContext implements driver.ConnPrepareContext.
func (s *session) PrepareContext(ctx context.Context, query string) (driver.Stmt, error) {
	return guard.Prepare(ctx, s.driverConn, query)
}

// statements executes texts with the prepared statements of a session.
type statements struct{ *session }

// ExecContext implements driver.ExecerContext.
func (s statements) ExecContext(_ context.Context, query string, args []driver.NamedValue) (driver.Result, error) {
	st, cached, err := s.prepare(query)
	if err != nil {
		return nil, err
	}
	if !cached {
		defer func() { _ = st.Close() }() // ExecContext has returned its error
	}
	return st.exec.ExecContext(context.Background(), args)
}

// QueryContext implements driver.QueryerContext.
func (s statements) QueryContext(_ context.Context, query string, args []driver.NamedValue) (driver.Rows, error) {
	st, cached, err := s.prepare(query)
	if err != nil {
		return nil, err
	}
	r, err := st.query.QueryContext(context.Background(), args)
	if err != nil {
		return nil, err
	}
	st.busy = true
	return &rows{r.(driverRows), st, !cached}, nil
}

// driverRows has the methods of the driver's rows that database/sql uses.
type driverRows interface {
	driver.Rows
	driver.RowsColumnTypeDatabaseTypeName
	driver.RowsColumnTypeLength
	driver.RowsColumnTypeNullable
	driver.RowsColumnTypePrecisionScale
	driver.RowsColumnTypeScanType
}

// rows release their statement when they are closed.
type rows struct {
	driverRows
	st        *statement
	temporary bool
}

func (r *rows) Close() error {
	r.st.busy = false
	err := r.driverRows.Close()
	if r.temporary {
		err = errors.Join(err, r.st.Close())
	}
	return err
}

// prepare returns a statement that can be executed now. If necessary, it prepares
// one.
func (s *session) prepare(query string) (st *statement, cached bool, err error) {
	st = s.prepared[query]
	if st != nil && !st.busy {
		return st, true, nil
	}
	stmt, err := s.driverConn.Prepare(query)
	if err != nil {
		return nil, false, err
	}
	fresh := &statement{Stmt: stmt, exec: stmt.(driver.StmtExecContext), query: stmt.(driver.StmtQueryContext)}
	if st != nil {
		return fresh, false, nil
	}
	if err := s.evict(); err != nil {
		return nil, false, errors.Join(err, stmt.Close())
	}
	s.prepared[query] = fresh
	return fresh, true, nil
}

// evict closes one prepared statement if there are too many. It does not matter which
// one: a program with so many different texts writes values into them, and hardly uses a
// text again.
func (s *session) evict() error {
	if len(s.prepared) < statementsMax {
		return nil
	}
	for query, st := range s.prepared {
		if !st.busy {
			delete(s.prepared, query)
			return st.Close()
		}
	}
	return nil
}

// run executes a statement without database/sql.
func (s *session) run(query string, args []any) (driver.Result, error) {
	if err := s.bind(args); err != nil {
		return nil, err
	}
	return statements{s}.ExecContext(context.Background(), query, s.args)
}

// exec executes one of the package's own statements, and returns the number of
// changed rows.
func (s *session) exec(query string, args ...any) (int64, error) {
	r, err := s.run(query, args)
	if err != nil {
		return 0, err
	}
	return r.RowsAffected()
}

// integers executes one of the package's own queries, and returns its row of n
// integers.
func (s *session) integers(query string, args []any, n int) (row []int64, err error) {
	if err := s.bind(args); err != nil {
		return nil, err
	}
	r, err := statements{s}.QueryContext(context.Background(), query, s.args)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, r.Close()) }()
	values := make([]driver.Value, n)
	if err := r.Next(values); err != nil {
		if errors.Is(err, io.EOF) {
			err = sql.ErrNoRows
		}
		return nil, err
	}
	for _, v := range values {
		i, _ := v.(int64)
		row = append(row, i)
	}
	return row, nil
}

// bind converts arguments as database/sql does, but faster for the usual types.
func (s *session) bind(args []any) error {
	s.args = s.args[:0]
	for i, a := range args {
		v := driver.NamedValue{Ordinal: i + 1}
		if named, is := a.(sql.NamedArg); is {
			v.Name, a = named.Name, named.Value
		}
		var err error
		if v.Value, err = value(a); err != nil {
			return fmt.Errorf("argument %d: %w", i+1, err)
		}
		s.args = append(s.args, v)
	}
	return nil
}

func value(a any) (driver.Value, error) {
	switch a := a.(type) {
	case nil, int64, string, []byte, float64, bool, time.Time:
		return a, nil
	case int:
		return int64(a), nil
	}
	return driver.DefaultParameterConverter.ConvertValue(a)
}

// CheckNamedValue implements driver.NamedValueChecker, with the same fast conversion.
func (s *session) CheckNamedValue(v *driver.NamedValue) (err error) {
	v.Value, err = value(v.Value)
	return err
}
