package postgres

import (
	"errors"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// rows are the rows of a query. They report errors to the handle, and don't give
// access to the connection.
type rows struct {
	pgx.Rows
	h *handle
}

// Conn returns nil, because the connection belongs to the applier.
func (r *rows) Conn() *pgx.Conn { return nil }

// Next moves to the next row, and reports whether there is one.
func (r *rows) Next() bool {
	next := r.Rows.Next()
	if !next {
		r.note()
	}
	return next
}

// Err returns the error that has ended Next before the last row, or nil. An error of
// the connection gets its own type, so that it can be classified.
func (r *rows) Err() error {
	if err := r.Rows.Err(); err != nil {
		return r.h.s.trouble(err)
	}
	return nil
}

// Scan copies the columns of the row.
func (r *rows) Scan(dest ...any) error {
	err := r.Rows.Scan(dest...)
	r.note()
	return err
}

// Close ends the query. It may be called again.
func (r *rows) Close() {
	r.Rows.Close()
	r.note()
}

func (r *rows) note() {
	if err := r.Err(); err != nil {
		_ = r.h.g.Fail(err)
	}
}

// failedRows returns the result of a query that has failed. With pgx, callers may ignore the
// error of Query and get it from the rows. pgx makes the rows, because its interface may grow.
func failedRows(err error) pgx.Rows {
	failed, _ := pgx.FailedBatchResults(new(pgx.Batch), err).Query() // the error is err
	return failed
}

// row is the result of a query for one row.
type row struct{ rows pgx.Rows }

// Scan copies the columns of the first row and ends the query.
func (r row) Scan(dest ...any) error {
	defer r.rows.Close()
	if !r.rows.Next() {
		if err := r.rows.Err(); err != nil {
			return err
		}
		return pgx.ErrNoRows
	}
	if err := r.rows.Scan(dest...); err != nil {
		return err
	}
	r.rows.Close()
	return r.rows.Err()
}

// results are the results of a batch. They report errors to the handle.
type results struct {
	pgx.BatchResults
	h *handle
}

func (r *results) note(err error) error {
	if err == nil || errors.Is(err, pgx.ErrNoRows) {
		return err
	}
	return r.h.g.Fail(r.h.s.trouble(err))
}

// Exec returns the next result for a statement.
func (r *results) Exec() (pgconn.CommandTag, error) {
	tag, err := r.BatchResults.Exec()
	return tag, r.note(err)
}

// Query returns the next result for a query.
func (r *results) Query() (pgx.Rows, error) {
	q, err := r.BatchResults.Query()
	return &rows{q, r.h}, r.note(err)
}

// QueryRow returns the next result for a query for one row.
func (r *results) QueryRow() pgx.Row {
	q, err := r.BatchResults.Query()
	_ = r.note(err) // Scan returns it
	return row{&rows{q, r.h}}
}

// Close ends the batch. It returns the first error that nobody has read.
func (r *results) Close() error { return r.note(r.BatchResults.Close()) }
