package postgres

import (
	"cmp"
	"context"
	"database/sql"
	"database/sql/driver"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/waltz-log/waltz/applier/internal/guard"
	"github.com/waltz-log/waltz/applier/postgres/internal/sqlrows"
)

// This file has the methods of database/sql, for libraries such as GORM and Bun. They call those of pgx, so every
// guard and every check applies to them, too.

var _, _ guard.DBTX = (*Tx)(nil), (*Snapshot)(nil)

// ExecContext is [Tx.Exec] for libraries that need database/sql.
func (t *Tx) ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error) {
	return standardResult(t.Exec(ctx, query, args...))
}

// QueryContext is [Tx.Query] for libraries that need database/sql.
func (t *Tx) QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error) {
	return t.h.standardQuery(ctx, query, args).Rows()
}

// QueryRowContext is [Tx.QueryRow] for libraries that need database/sql.
func (t *Tx) QueryRowContext(ctx context.Context, query string, args ...any) *sql.Row {
	return t.h.standardQuery(ctx, query, args).Row()
}

// PrepareContext always fails, because a Tx prepares each text itself. It exists for libraries whose interfaces have it.
func (t *Tx) PrepareContext(context.Context, string) (*sql.Stmt, error) {
	return nil, t.h.refusePrepare()
}

// ExecContext is [Snapshot.Exec] for libraries that need database/sql.
func (s *Snapshot) ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error) {
	return standardResult(s.Exec(ctx, query, args...))
}

// QueryContext is [Snapshot.Query] for libraries that need database/sql.
func (s *Snapshot) QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error) {
	return s.h.standardQuery(ctx, query, args).Rows()
}

// QueryRowContext is [Snapshot.QueryRow] for libraries that need database/sql.
func (s *Snapshot) QueryRowContext(ctx context.Context, query string, args ...any) *sql.Row {
	return s.h.standardQuery(ctx, query, args).Row()
}

// PrepareContext always fails, like [Tx.PrepareContext].
func (s *Snapshot) PrepareContext(context.Context, string) (*sql.Stmt, error) {
	return nil, s.h.refusePrepare()
}

func standardResult(tag pgconn.CommandTag, err error) (sql.Result, error) {
	if err != nil {
		return nil, err
	}
	return driver.RowsAffected(tag.RowsAffected()), nil
}

func (h *handle) standardQuery(ctx context.Context, query string, args []any) sqlrows.Result {
	found, err := h.query(ctx, query, args)
	return sqlrows.Result{Found: found, Err: err, Usable: h.g.Open}
}

func (h *handle) refusePrepare() error {
	const text = "PrepareContext is not allowed on PostgreSQL, where each text is prepared anyway: execute the statement directly, and leave GORM's PrepareStmt off"
	return h.g.Fail(cmp.Or[error](h.g.Open(), &guard.EscapeError{What: text}))
}
