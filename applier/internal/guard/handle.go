package guard

import (
	"context"
	"database/sql"
	"database/sql/driver"
)

// Handle gives a handler or a reader the use of a connection of database/sql, until
// End.
type Handle struct {
	*Guard
	// Direct executes a statement without database/sql. It may be nil. SQLite needs it,
	// because database/sql would cost as much as a small statement.
	Direct func(query string, args []any) (driver.Result, error)
	// Flush executes the statements that the caller has queued after [Handle.Admit]. It may be nil.
	Flush func() error
	// Connect returns the connection of a handle that was made without one. It is called for the first statement.
	Connect func() (*sql.Conn, error)

	conn     *sql.Conn
	stepCtx  context.Context // context of the step or snapshot
	endless  context.Context // the same context without an end, and with the guard
	closers  []func()        // functions that close rows which may still be open
	prepared []*sql.Stmt     // statements that the handler has prepared
}

// NewHandle returns a handle for a connection. The connection's driver must call
// [Exec], [Query] and [Prepare]. When ctx ends, the caller must end what the
// connection is doing. database/sql and some drivers would start a goroutine for each
// query to do that.
func NewHandle(ctx context.Context, conn *sql.Conn, g *Guard) *Handle {
	return &Handle{Guard: g, conn: conn, stepCtx: ctx, endless: context.WithValue(context.WithoutCancel(ctx), key{}, g)}
}

// contextFor returns the context that the driver gets for a statement. If the caller has
// made a context for this statement, the driver must end the statement with it, if the
// driver can do that.
func (h *Handle) contextFor(ctx context.Context) context.Context {
	if ctx == h.stepCtx || !h.Watched {
		return h.endless
	}
	return context.WithValue(ctx, key{}, h.Guard)
}

// usable returns an error if a statement can't be executed now.
func (h *Handle) usable(ctx context.Context, query string, args []any) error {
	if err := h.alive(ctx); err != nil {
		return err
	}
	if err := h.Show(ctx, query, args); err != nil || h.Flush == nil {
		return err
	}
	return h.Wait()
}

// Connected returns an error unless the handle may be used, and has its connection.
func (h *Handle) Connected() (err error) {
	if err := h.Open(); err != nil || h.conn != nil {
		return err
	}
	if h.conn, err = h.Connect(); err != nil {
		return h.Fail(err)
	}
	return nil
}

// Wait executes the queued statements. It returns an error if the handle must not be used any more.
func (h *Handle) Wait() error {
	if err := h.Connected(); err != nil {
		return err
	}
	if err := h.Flush(); err != nil {
		return h.Fail(err)
	}
	return nil
}

// Admit makes the checks for a statement that the caller queues.
func (h *Handle) Admit(ctx context.Context, query string) error {
	if err := h.alive(ctx); err != nil {
		return err
	}
	if err := h.Show(ctx, query, nil); err != nil {
		return err
	}
	return h.begin(query)
}

// alive returns an error if the handle must not be used now, or if ctx has ended.
func (h *Handle) alive(ctx context.Context) error {
	if err := h.Connected(); err != nil {
		return err
	}
	h.begins(ctx)
	if err := ctx.Err(); err != nil {
		return h.Fail(err)
	}
	return nil
}

// ExecContext executes a statement.
func (h *Handle) ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error) {
	if err := h.usable(ctx, query, args); err != nil {
		return nil, err
	}
	if h.Direct != nil {
		if err := h.Text(query); err != nil {
			return nil, h.Fail(err)
		}
		r, err := h.Direct(query, args)
		return r, h.done(err)
	}
	r, err := h.conn.ExecContext(h.contextFor(ctx), query, args...)
	if err != nil {
		return nil, h.Fail(err) // database/sql checks the arguments before it calls the driver
	}
	return r, nil
}

// QueryContext executes a query.
func (h *Handle) QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error) {
	if err := h.usable(ctx, query, args); err != nil {
		return nil, err
	}
	r, err := h.conn.QueryContext(h.contextFor(ctx), query, args...)
	if err != nil {
		return nil, h.Fail(err)
	}
	h.closeAtEnd(func() { _ = r.Close() })
	return r, nil
}

// QueryRowContext executes a query for one row.
func (h *Handle) QueryRowContext(ctx context.Context, query string, args ...any) *sql.Row {
	if err := h.usable(ctx, query, args); h.conn == nil { // otherwise the query below fails with the same error, so Scan returns it
		return failedRow(err)
	}
	r := h.conn.QueryRowContext(h.contextFor(ctx), query, args...)
	if err := r.Err(); err != nil {
		_ = h.Fail(err)
		return r
	}
	h.closeAtEnd(func() { _ = r.Scan() }) // a row can't be closed in another way
	return r
}

// failedRow returns a row whose Scan fails. Only a pool can make one.
func failedRow(err error) *sql.Row {
	db := sql.OpenDB(refusing{err: err})
	defer db.Close()
	return db.QueryRowContext(context.Background(), "")
}

// refusing is a connector that always fails.
type refusing struct {
	driver.Connector // always nil, because nobody asks for the driver
	err              error
}

func (r refusing) Connect(context.Context) (driver.Conn, error) { return nil, r.err }

// PrepareContext prepares a statement. It is closed together with the handle.
func (h *Handle) PrepareContext(ctx context.Context, query string) (*sql.Stmt, error) {
	if err := h.usable(context.WithValue(ctx, preparedKey{}, true), query, nil); err != nil {
		return nil, err
	}
	s, err := h.conn.PrepareContext(h.contextFor(ctx), query)
	if err != nil {
		return nil, h.Fail(err)
	}
	h.prepared = append(h.prepared, s)
	return s, nil
}

// closeAtEnd remembers rows that End must close. Most handlers have closed them before.
func (h *Handle) closeAtEnd(closing func()) {
	if h.count(0) <= 1 {
		h.closers = h.closers[:0]
	}
	h.closers = append(h.closers, closing)
}

// End closes everything that is still open and ends the handle, as [Guard.End] does.
func (h *Handle) End(returned error) error {
	for _, closing := range h.closers {
		closing() // the guard gets the error
	}
	for _, s := range h.prepared {
		_ = s.Close() // here, too
	}
	h.closers, h.prepared = nil, nil
	return h.Guard.End(returned)
}
