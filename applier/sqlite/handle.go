package sqlite

import (
	"context"
	"database/sql"

	"github.com/waltz-log/waltz/applier/internal/guard"
)

var _, _ guard.DBTX = Tx{}, Snapshot{}

// Tx is the SQL transaction in which handlers write. The applier begins and commits
// it. It has the methods of database/sql that code generators and mappers expect,
// such as sqlc's DBTX. Each text is prepared once and kept, so pass values as
// arguments.
//
// Use a Tx only in the goroutine of the handler, and only until the handler returns.
// After an error, every further call fails. Each text must be one SELECT, INSERT,
// UPDATE, DELETE, REPLACE, WITH or VALUES.
type Tx struct{ h *guard.Handle }

// ExecContext executes a statement.
func (t Tx) ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error) {
	return t.h.ExecContext(ctx, query, args...)
}

// QueryContext executes a query. It sees everything that the transaction has written.
func (t Tx) QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error) {
	return t.h.QueryContext(ctx, query, args...)
}

// QueryRowContext executes a query for one row. Scan returns its error. The
// transaction goes on after sql.ErrNoRows.
func (t Tx) QueryRowContext(ctx context.Context, query string, args ...any) *sql.Row {
	return t.h.QueryRowContext(ctx, query, args...)
}

// PrepareContext prepares a statement. It can be used until the handler returns.
func (t Tx) PrepareContext(ctx context.Context, query string) (*sql.Stmt, error) {
	return t.h.PrepareContext(ctx, query)
}

// Snapshot reads one consistent state of the view. Use it only in one goroutine, and
// only until the function that got it returns. It has the same methods as [Tx].
type Snapshot struct {
	h      *guard.Handle
	reader *reader
}

// ExecContext executes a statement. SQLite refuses it if it writes.
func (s Snapshot) ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error) {
	return s.h.ExecContext(ctx, query, args...)
}

// QueryContext executes a query.
func (s Snapshot) QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error) {
	return s.h.QueryContext(ctx, query, args...)
}

// QueryRowContext executes a query for one row. Scan returns its error.
func (s Snapshot) QueryRowContext(ctx context.Context, query string, args ...any) *sql.Row {
	return s.h.QueryRowContext(ctx, query, args...)
}

// PrepareContext prepares a statement. It can be used as long as the snapshot.
func (s Snapshot) PrepareContext(ctx context.Context, query string) (*sql.Stmt, error) {
	return s.h.PrepareContext(ctx, query)
}
