package crosscheck

import (
	"context"
	"database/sql"
	"encoding/binary"
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/waltz-log/waltz/internal/matview/verify"
	"github.com/waltz-log/waltz/internal/sql/rowdiff"
	"github.com/waltz-log/waltz/internal/sql/schema"
	"github.com/waltz-log/waltz/internal/sql/schemaguard"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
)

// side is a query for one of the databases.
type side struct {
	tx      *sql.Tx
	dialect sqldialect.Dialect
	query   string
	name    string // source or target
}

func (s *Session) inSource(query string) side { return side{s.source, postgres, query, "source"} }
func (s *Session) inTarget(query string) side { return side{s.Target, s.o.Dialect, query, "target"} }

// readError is a failure of a side's query.
type readError struct {
	side string
	err  error
}

func (e *readError) Error() string { return "read the " + e.side + ": " + e.err.Error() }
func (e *readError) Unwrap() error { return e.err }

// describe returns the columns of the query.
func (s side) describe(ctx context.Context) (columns []*sql.ColumnType, err error) {
	err = s.read(ctx, "SELECT * FROM ("+s.query+"\n) AS a LIMIT 0", func(rows *sql.Rows) (err error) {
		columns, err = rows.ColumnTypes()
		rows.Next() // PostgreSQL may send its error after the columns
		return err
	})
	return columns, err
}

// each calls do for each row of the query, with the arguments of [rowdiff.Scan]. PostgreSQL's values are its own texts.
func (s side) each(ctx context.Context, columns int, cell func(int, any) schema.Value, do func(rowdiff.Row) error) error {
	var names, texts []string
	for i := range columns {
		names = append(names, fmt.Sprint("c", i))
		texts = append(texts, fmt.Sprintf("CASE WHEN pg_catalog.num_nulls(c%d) = 0 THEN pg_catalog.format('%%s', c%[1]d) END", i))
	}
	query := s.query
	if s.dialect == postgres { // OFFSET keeps it from computing each value twice
		query = fmt.Sprintf("SELECT %s FROM (SELECT * FROM (%s\n) AS a OFFSET 0) AS a (%s)", strings.Join(texts, ", "), query, strings.Join(names, ", "))
	}
	return s.read(ctx, query, func(rows *sql.Rows) error { return rowdiff.Scan(rows, columns, cell, do) })
}

func (s side) read(ctx context.Context, query string, do func(*sql.Rows) error) error {
	return attempt(ctx, s.tx, s.dialect, func() error {
		rows, err := s.tx.QueryContext(ctx, query)
		if err != nil {
			return &readError{s.name, err}
		}
		defer rows.Close()
		if err := do(rows); err != nil {
			return err
		}
		if err := rows.Err(); err != nil {
			return &readError{s.name, err}
		}

		if s.name == "source" { // see Disturbed
			return nil
		}
		_ = rows.Close()                                                    // it has no further error after rows.Err
		return schemaguard.Confirm(ctx, sqltable.Standard(s.tx), s.dialect) // while the attempt has its locks
	})
}

// comparison compares results that have the same columns.
type comparison struct {
	*Session
	rowdiff.Comparison
	subject string // for progress
	columns []column
}

func (s *Session) newComparison(subject string) *comparison {
	progress := func(rows int) { s.o.Progress(fmt.Sprintf("%s: %d rows of both sides read", subject, rows)) }
	return &comparison{Session: s, Comparison: rowdiff.Comparison{BytesMax: s.o.BytesMax, Progress: progress}, subject: subject}
}

// rows returns the rows of a side, in the form that they have in every database.
func (c *comparison) rows(ctx context.Context, from side) rowdiff.Stream {
	cell := func(i int, value any) schema.Value { return c.columns[i].cell(value, from.dialect == postgres) }
	return func(each func(rowdiff.Row) error) error {
		c.o.Progress(fmt.Sprintf("%s: reading the %s", c.subject, from.name))
		return from.each(ctx, len(c.columns), cell, each)
	}
}

// arranged returns the rows of a side so that those which differ only in inexact columns are sorted together:
//
//	the values of the exact columns, and for each other column a value that is null or empty
//	8 bytes for each other column, which sort like its number
//	the values of the other columns
func (c *comparison) arranged(ctx context.Context, from side) rowdiff.Stream {
	return func(each func(rowdiff.Row) error) error {
		var inexact rowdiff.Row
		return c.rows(ctx, from)(func(row rowdiff.Row) error {
			inexact = inexact[:0]
			for i, column := range c.columns {
				if column.precision != verify.Exact {
					inexact = append(inexact, row[i])
					row = append(row, orderOf(row[i]))
					row[i].Text = ""
				}
			}
			return each(append(row, inexact...))
		})
	}
}

func orderOf(cell schema.Value) schema.Value {
	f, _ := strconv.ParseFloat(cell.Text, 64) // what is no number sorts as 0
	bits := math.Float64bits(f) | 1<<63
	if math.Signbit(f) {
		bits = ^math.Float64bits(f)
	}
	return schema.Value{Text: string(binary.BigEndian.AppendUint64(nil, bits))}
}

// unequal calls do for each row that the target has more often (times is above 0) or less often than the source.
func (c *comparison) unequal(ctx context.Context, source, target side, do func(times int, cells []sql.NullString)) error {
	_, err := c.Unequal(ctx, c.arranged(ctx, target), c.arranged(ctx, source), func(row rowdiff.Row, times int) {
		further := row[len(c.columns):]
		inexact := further[len(further)/2:]
		cells := make([]sql.NullString, len(c.columns))
		for i, column := range c.columns {
			if column.precision != verify.Exact {
				row[i], inexact = inexact[0], inexact[1:]
			}
			cells[i] = sql.NullString{String: row[i].Text, Valid: !row[i].Null}
		}
		do(times, cells)
	})
	return err
}
