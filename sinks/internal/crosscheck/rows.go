package crosscheck

import (
	"context"
	"database/sql"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/maphash"
	"math"
	"strconv"
	"strings"

	"github.com/waltz-log/waltz/internal/base/extsort"
	"github.com/waltz-log/waltz/internal/matview/verify"
	"github.com/waltz-log/waltz/internal/sql/schemaguard"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
)

// progressRows is the number of rows between two lines of progress.
const progressRows = 10_000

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

// each calls do for each row of the query, which has so many columns. PostgreSQL's values are its own texts.
func (s side) each(ctx context.Context, columns int, do func(values []any) error) error {
	values := make([]any, columns)
	to := make([]any, columns)
	var names, texts []string
	for i := range values {
		to[i] = &values[i]
		names = append(names, fmt.Sprint("c", i))
		texts = append(texts, fmt.Sprintf("CASE WHEN pg_catalog.num_nulls(c%d) = 0 THEN pg_catalog.format('%%s', c%[1]d) END", i))
	}
	query := s.query
	if s.dialect == postgres { // OFFSET keeps it from computing each value twice
		query = fmt.Sprintf("SELECT %s FROM (SELECT * FROM (%s\n) AS a OFFSET 0) AS a (%s)", strings.Join(texts, ", "), query, strings.Join(names, ", "))
	}
	return s.read(ctx, query, func(rows *sql.Rows) error {
		for rows.Next() {
			if err := rows.Scan(to...); err != nil {
				return err
			}
			if err := do(values); err != nil {
				return err
			}
		}
		return nil
	})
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

// comparison compares results that have the same columns. It turns each row into a record:
//
//	the cells of the exact columns, and for each other column a cell that is null or empty
//	8 bytes for each other column, which sort like its number
//	the cells of the other columns
//
// A cell is a uvarint with its length plus 1, or 0 for null, and then its text. So sorted records come together
// if they differ only in inexact columns. Whether a value is null is always exact.
type comparison struct {
	*Session
	subject string // for progress
	columns []column
}

// records calls do for the record of each row. It is valid until do returns.
func (c *comparison) records(ctx context.Context, from side, do func(record []byte) error) error {
	c.o.Progress(fmt.Sprintf("%s: reading the %s", c.subject, from.name))
	var record, inexact []byte
	var order []byte
	rows := 0
	return from.each(ctx, len(c.columns), func(values []any) error {
		record, order, inexact = record[:0], order[:0], inexact[:0]
		for i := range c.columns {
			cell := c.columns[i].cell(values[i], from.dialect == postgres)
			if c.columns[i].precision == verify.Exact {
				record = appendCell(record, cell)
			} else {
				record = appendCell(record, sql.NullString{Valid: cell.Valid})
				order = appendOrder(order, cell)
				inexact = appendCell(inexact, cell)
			}
		}
		if rows++; rows%progressRows == 0 {
			c.o.Progress(fmt.Sprintf("%s: %d rows of the %s read", c.subject, rows, from.name))
		}
		record = append(append(record, order...), inexact...)
		return do(record)
	})
}

func appendCell(to []byte, cell sql.NullString) []byte {
	if !cell.Valid {
		return append(to, 0)
	}
	return append(binary.AppendUvarint(to, uint64(len(cell.String)+1)), cell.String...)
}

const orderBytes = 8

func appendOrder(to []byte, cell sql.NullString) []byte {
	f, _ := strconv.ParseFloat(cell.String, 64) // what is no number sorts as 0
	bits := math.Float64bits(f)
	if math.Signbit(f) {
		return binary.BigEndian.AppendUint64(to, ^bits)
	}
	return binary.BigEndian.AppendUint64(to, bits|1<<63)
}

// cells reads a record.
func (c *comparison) cells(record string) []sql.NullString {
	cells := make([]sql.NullString, len(c.columns))
	rest := []byte(record)
	read := func(i int) {
		size, n := binary.Uvarint(rest)
		rest = rest[n:]
		if size > 0 {
			cells[i] = sql.NullString{String: string(rest[:size-1]), Valid: true}
			rest = rest[size-1:]
		}
	}
	var inexact []int
	for i := range c.columns {
		read(i)
		if c.columns[i].precision != verify.Exact {
			inexact = append(inexact, i)
		}
	}
	rest = rest[orderBytes*len(inexact):]
	for _, i := range inexact {
		read(i)
	}
	return cells
}

// checksum is the same for the same rows in any order. With random seeds, other rows have it by a chance of about 2⁻¹²⁸.
type checksum struct {
	rows int
	sums [2]uint64
}

// same reports whether two sides have the same records, and how many the second one has. It keeps no rows.
func (c *comparison) same(ctx context.Context, first, second side) (same bool, rows int, err error) {
	seeds := [2]maphash.Seed{maphash.MakeSeed(), maphash.MakeSeed()}
	var found [2]checksum
	for i, from := range []side{first, second} {
		err := c.records(ctx, from, func(record []byte) error {
			found[i].rows++
			for j, seed := range seeds {
				found[i].sums[j] += maphash.Bytes(seed, record)
			}
			return nil
		})
		if err != nil {
			return false, 0, err
		}
	}
	return found[0] == found[1], found[1].rows, nil
}

// The last byte of a sorted record says where it is from.
const (
	fromSource = 's'
	fromTarget = 't'
)

// unequal calls do for each row that the target has more often (times is above 0) or less often than the source.
func (c *comparison) unequal(ctx context.Context, source, target side, do func(times int, cells []sql.NullString)) (err error) {
	all := &extsort.Sorter{BytesMax: c.o.BytesMax}
	defer func() { err = errors.Join(err, all.Close()) }()
	if err := c.records(ctx, source, func(r []byte) error { return all.Add(string(append(r, fromSource))) }); err != nil {
		return err
	}
	if err := c.records(ctx, target, func(r []byte) error { return all.Add(string(append(r, fromTarget))) }); err != nil {
		return err
	}
	c.o.Progress(c.subject + ": looking for the rows that differ")
	t := &tally{comparison: c, do: do}
	err = all.Each(func(record string) error {
		t.add(record)
		return ctx.Err()
	})
	t.flush()
	return err
}

// tally counts sorted records.
type tally struct {
	*comparison
	do func(times int, cells []sql.NullString)

	record string // the last one, without its last byte
	times  int
}

func (t *tally) add(record string) {
	last := len(record) - 1
	if record[:last] != t.record {
		t.flush()
		t.record = record[:last]
	}
	if record[last] == fromTarget {
		t.times++
	} else {
		t.times--
	}
}

func (t *tally) flush() {
	if t.times == 0 {
		return
	}
	t.do(t.times, t.cells(t.record))
	t.times = 0
}
