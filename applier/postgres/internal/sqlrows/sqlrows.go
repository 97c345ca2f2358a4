// Package sqlrows turns the rows of pgx into those of database/sql.
//
// Only a sql.DB can make such rows. So each result gets one, whose driver returns just that result. It is closed at
// once, which ends its goroutine, and leaves its rows open.
package sqlrows

import (
	"cmp"
	"context"
	"database/sql"
	"database/sql/driver"
	"io"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgtype"

	"github.com/waltz-log/waltz/internal/base/xslices"
)

// Result is what a query of pgx has returned.
type Result struct {
	Found pgx.Rows
	Err   error
	// Usable returns an error if the rows must not be read any more.
	Usable func() error
}

// Rows returns the result as sql.DB.QueryContext does.
func (r Result) Rows() (*sql.Rows, error) {
	db := sql.OpenDB(&source{result: r})
	defer db.Close()
	// pgx watches the query's context. database/sql would close the rows from another goroutine.
	return db.QueryContext(context.Background(), "") //nolint:sqlclosecheck // the caller closes them
}

// Row returns the result as sql.DB.QueryRowContext does.
func (r Result) Row() *sql.Row {
	db := sql.OpenDB(&source{result: r})
	defer db.Close()
	return db.QueryRowContext(context.Background(), "")
}

// source is the connector and the connection for one result.
type source struct {
	driver.Connector // always nil, because nobody asks for the driver
	driver.Conn      // always nil, because nobody prepares a statement or begins a transaction
	result           Result
}

func (s *source) Connect(context.Context) (driver.Conn, error) { return s, nil }
func (s *source) Close() error                                 { return nil }

func (s *source) QueryContext(context.Context, string, []driver.NamedValue) (driver.Rows, error) {
	if s.result.Err != nil {
		return nil, s.result.Err
	}
	columns := xslices.Map(s.result.Found.FieldDescriptions(), func(f pgconn.FieldDescription) string { return f.Name })
	return &rows{s.result, columns}, nil
}

// rows implements driver.Rows.
type rows struct {
	result  Result
	columns []string
}

func (r *rows) Columns() []string { return r.columns }

func (r *rows) Close() error {
	r.result.Found.Close()
	return r.result.Found.Err()
}

func (r *rows) Next(values []driver.Value) (err error) {
	if err := r.result.Usable(); err != nil {
		return err
	}
	found := r.result.Found
	if !found.Next() {
		return cmp.Or(found.Err(), io.EOF)
	}

	fields := found.FieldDescriptions()
	for i, raw := range found.RawValues() {
		if values[i], err = decode(found.TypeMap(), fields[i], raw); err != nil {
			return err
		}
	}
	return nil
}

// decode returns the value that a driver of database/sql would. Scanners expect arrays and ranges as text, but pgx
// asks the server for their binary form.
func decode(types *pgtype.Map, f pgconn.FieldDescription, raw []byte) (driver.Value, error) {
	if raw == nil {
		return nil, nil
	}
	t, known := types.TypeForOID(f.DataTypeOID)
	if !known {
		return string(raw), nil
	}

	var compound any
	switch t.Codec.(type) {
	case *pgtype.ArrayCodec:
		compound = new(pgtype.Array[sql.Null[any]])
	case *pgtype.RangeCodec:
		compound = new(pgtype.Range[sql.Null[any]])
	case *pgtype.MultirangeCodec:
		compound = new(pgtype.Multirange[pgtype.Range[sql.Null[any]]])
	default:
		return t.Codec.DecodeDatabaseSQLValue(types, t.OID, f.Format, raw)
	}
	if err := types.Scan(t.OID, f.Format, raw, compound); err != nil {
		return nil, err
	}
	text, err := types.Encode(t.OID, pgtype.TextFormatCode, compound, nil)
	return string(text), err
}
