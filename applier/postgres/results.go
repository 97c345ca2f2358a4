package postgres

import (
	"context"
	"errors"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// rows are the rows of a query. They report errors to the handle, and don't give
// access to the connection.
//
// pgx adds methods to its interfaces in minor releases. So each type in this file embeds the
// interface that it implements.
type rows struct {
	pgx.Rows
	h      *handle
	batch  pgx.BatchResults // that has these rows, or nil
	checks *readChecks      // that follow in the batch, or nil
	traced context.Context  // for the tracer, if there is one and a batch
	late   error            // of what follows in the batch
}

// Conn returns nil, because the connection belongs to the applier.
func (r *rows) Conn() *pgx.Conn { return nil }

// Next moves to the next row, and reports whether there is one.
func (r *rows) Next() bool {
	next := r.Rows.Next()
	if !next {
		r.Close()
	}
	return next
}

// Err returns the error that has ended Next before the last row, or nil. An error of
// the connection gets its own type, so that it can be classified.
func (r *rows) Err() error {
	if err := r.Rows.Err(); err != nil {
		return r.h.s.trouble(err)
	}
	return r.late
}

// Scan copies the columns of the row.
func (r *rows) Scan(dest ...any) error {
	if len(dest) == 1 {
		if own, is := dest[0].(pgx.RowScanner); is {
			dest = []any{scanner{own, r}}
		}
	}
	err := r.Rows.Scan(dest...)
	r.note()
	return err
}

// Close ends the query. It may be called again.
func (r *rows) Close() {
	r.Rows.Close()
	if r.batch != nil {
		r.closeBatch()
	}
	r.note()
}

func (r *rows) closeBatch() {
	batch := r.batch
	r.batch = nil
	r.late = r.h.s.trouble(batch.Close())
	if r.late != nil && r.Rows.Err() == nil { // the reader may have had all rows before their checks failed
		r.h.doubt = r.late
	}
	if err := r.checks.finish(); err != nil {
		r.late = err
	}

	if r.traced != nil {
		r.h.s.d.tracer.TraceQueryEnd(r.traced, r.h.s.conn, pgx.TraceQueryEndData{CommandTag: r.CommandTag(), Err: r.Err()})
	}
}

func (r *rows) note() {
	if err := r.Err(); err != nil {
		_ = r.h.g.Fail(err)
	}
}

// scanner gives a pgx.RowScanner our rows. Those of pgx have the connection.
type scanner struct {
	pgx.RowScanner
	rows *rows
}

// ScanRow implements pgx.RowScanner.
func (s scanner) ScanRow(pgx.Rows) error { return s.RowScanner.ScanRow(s.rows) }

// errorRows is the result of a query that has failed. With pgx, callers may ignore the error of
// Query and get it from the rows.
//
// It embeds failed rows of pgx, and replaces the methods that would panic or lose the error.
type errorRows struct{ pgx.Rows }

func failedRows(err error) pgx.Rows {
	failed, _ := pgx.FailedBatchResults(new(pgx.Batch), err).Query() // the error is err
	return errorRows{failed}
}

func (r errorRows) FieldDescriptions() []pgconn.FieldDescription { return nil }
func (r errorRows) Scan(...any) error                            { return r.Err() }
func (r errorRows) Values() ([]any, error)                       { return nil, r.Err() }

// row is the result of a query for one row.
type row struct {
	pgx.Row // always nil; it keeps this package compiling when pgx adds a method
	rows    pgx.Rows
}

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
	h      *handle
	checks *readChecks // that follow in the batch, or nil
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
	if err != nil {
		err = r.note(err)
		return failedRows(err), err
	}
	return &rows{Rows: q, h: r.h}, nil
}

// QueryRow returns the next result for a query for one row.
func (r *results) QueryRow() pgx.Row {
	q, _ := r.Query() // Scan returns the error
	return row{rows: q}
}

// Close ends the batch. It returns the first error that nobody has read.
func (r *results) Close() error {
	err := r.note(r.BatchResults.Close())
	if doubt := r.checks.finish(); doubt != nil { // it may be the cause of err, such as of pgx.ErrNoRows
		return r.note(doubt)
	}
	return err
}

// refused is the result of a batch that was not sent. Its Tx is nil or closed.
type refused struct{ pgx.BatchResults }

func refuse(b *pgx.Batch, err error) refused { return refused{pgx.FailedBatchResults(b, err)} }

// Query returns the reason for the refusal.
func (r refused) Query() (pgx.Rows, error) {
	failed, err := r.BatchResults.Query()
	return errorRows{failed}, err
}
