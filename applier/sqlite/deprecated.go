package sqlite

import (
	"context"
	"database/sql"

	"github.com/waltz-log/waltz/applier/internal/guard"
)

// Rows is the result of Query.
//
// Deprecated: Use QueryContext and [sql.Rows].
type Rows = guard.Rows

// Row is the result of QueryRow.
//
// Deprecated: Use QueryRowContext and [sql.Row].
type Row = *sql.Row

// Exec executes a statement, and returns the number of rows that it affected.
//
// Deprecated: Use [Tx.ExecContext].
func (t Tx) Exec(ctx context.Context, query string, args ...any) (int64, error) {
	return t.h.Exec(ctx, query, args)
}

// Query executes a query.
//
// Deprecated: Use [Tx.QueryContext].
func (t Tx) Query(ctx context.Context, query string, args ...any) (*Rows, error) {
	return t.h.Query(ctx, query, args)
}

// QueryRow executes a query for one row.
//
// Deprecated: Use [Tx.QueryRowContext].
func (t Tx) QueryRow(ctx context.Context, query string, args ...any) Row {
	return t.QueryRowContext(ctx, query, args...)
}

// Query executes a query.
//
// Deprecated: Use [Snapshot.QueryContext].
func (s Snapshot) Query(ctx context.Context, query string, args ...any) (*Rows, error) {
	return s.h.Query(ctx, query, args)
}

// QueryRow executes a query for one row.
//
// Deprecated: Use [Snapshot.QueryRowContext].
func (s Snapshot) QueryRow(ctx context.Context, query string, args ...any) Row {
	return s.QueryRowContext(ctx, query, args...)
}
