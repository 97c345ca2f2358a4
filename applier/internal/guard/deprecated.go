package guard

import (
	"context"
	"database/sql"
)

// Rows is what the deprecated methods Query of SQLite and MySQL return.
type Rows struct{ *sql.Rows }

// Columns returns the names of the columns, or nil once the rows are closed.
func (r *Rows) Columns() []string {
	names, _ := r.Rows.Columns()
	return names
}

// Query is QueryContext with the result of the deprecated methods.
func (h *Handle) Query(ctx context.Context, query string, args []any) (*Rows, error) {
	rows, err := h.QueryContext(ctx, query, args...) //nolint:rowserrcheck // the caller does
	if err != nil {
		return nil, err
	}
	return &Rows{rows}, nil
}

// Exec is ExecContext with the result of the deprecated methods: the number of rows.
func (h *Handle) Exec(ctx context.Context, query string, args []any) (int64, error) {
	result, err := h.ExecContext(ctx, query, args...)
	if err != nil {
		return 0, err
	}
	return result.RowsAffected()
}
