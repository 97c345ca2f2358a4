package sqltable

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
)

// Batch is a [Conn] whose queries share one round trip. Its user runs twice. The first time, the batch
// records the queries, and gives them no rows. After [Batch.Send], the same queries get their rows.
//
// So no query may depend on the rows of another. Each must begin with SELECT, and have only columns of text
// or integers.
type Batch struct {
	queries []*Query
	sent    bool
}

// Query is a query of a [Batch].
type Query struct {
	SQL  string
	Args []any

	columns int
	rows    [][]nullText
}

// ErrNotInBatch is the error of a statement that a [Batch] has not sent.
var ErrNotInBatch = errors.New("the statement is not in the batch")

// BatchSettings must precede the queries of a [Batch] on PostgreSQL, in their transaction.
const BatchSettings = plannedOnce

// Exec implements [Conn]. It always fails.
func (*Batch) Exec(context.Context, string, ...any) error { return ErrNotInBatch }

// Affected implements [Conn]. It always fails.
func (*Batch) Affected(context.Context, string, ...any) (int64, error) { return 0, ErrNotInBatch }

// Query implements [Conn]. It keeps args.
func (b *Batch) Query(_ context.Context, query string, args []any, read func(Scanner) error) error {
	if !b.sent {
		q := &Query{SQL: query, Args: args}
		b.queries = append(b.queries, q)
		_ = read(columnCounter{q}) // it ends at its first Scan
		return nil
	}
	for _, q := range b.queries {
		if q.SQL == query && reflect.DeepEqual(q.Args, args) {
			return read(&bufferedRows{rest: q.rows})
		}
	}
	return ErrNotInBatch
}

// Send ends the recording. send must run the queries in one snapshot, with [Query.Read] or [SendUnion].
func (b *Batch) Send(send func([]*Query) error) error {
	b.sent = true
	return send(b.queries)
}

// Recording reports whether a connection is a [Batch] that was not sent yet.
func Recording(c Conn) bool {
	b, is := c.(*Batch)
	return is && !b.sent
}

// Read keeps the rows of the query, instead of those of an earlier call.
func (q *Query) Read(s Scanner) error {
	q.rows = nil
	return eachText(s, q.columns, nil, func(row []nullText) { q.rows = append(q.rows, slices.Clone(row)) })
}

// SendUnion runs queries as one statement of MySQL, which has no pipelines. A row has the number of its query,
// nulls as padding, and then its own columns.
func SendUnion(ctx context.Context, c Conn, all []*Query) error {
	if len(all) == 1 {
		return c.Query(ctx, all[0].SQL, all[0].Args, all[0].Read)
	}

	width := 0
	for _, q := range all {
		width = max(width, q.columns)
	}
	var union strings.Builder
	var args []any
	// This makes all columns binary, so that their collations can't conflict.
	fmt.Fprintf(&union, "(SELECT 0%s LIMIT 0)", strings.Repeat(", CAST('' AS BINARY)", width))
	for n, q := range all {
		padding := strings.Repeat("NULL, ", width-q.columns)
		fmt.Fprintf(&union, " UNION ALL (SELECT %d, %s%s)", n, padding, strings.TrimPrefix(q.SQL, "SELECT "))
		args = append(args, q.Args...)
	}
	return c.Query(ctx, union.String(), args, func(s Scanner) error {
		var n int
		return eachText(s, width, []any{&n}, func(row []nullText) {
			q := all[n]
			q.rows = append(q.rows, slices.Clone(row[width-q.columns:]))
		})
	})
}

// eachText scans the first columns of each row into to, and calls each with the others.
func eachText(s Scanner, columns int, to []any, each func([]nullText)) error {
	row := make([]nullText, columns)
	for i := range row {
		to = append(to, &row[i])
	}
	for s.Next() {
		if err := s.Scan(to...); err != nil {
			return err
		}
		each(row)
	}
	return s.Err()
}

// columnCounter learns from the reader of a query how many columns that has.
type columnCounter struct{ q *Query }

func (columnCounter) Next() bool { return true }
func (columnCounter) Err() error { return nil }

func (c columnCounter) Scan(to ...any) error {
	c.q.columns = len(to)
	return ErrNotInBatch
}

// bufferedRows are the rows that a query has kept.
type bufferedRows struct {
	row  []nullText
	rest [][]nullText
}

func (*bufferedRows) Err() error { return nil }

func (r *bufferedRows) Next() bool {
	if len(r.rest) == 0 {
		return false
	}
	r.row = r.rest[0]
	r.rest = r.rest[1:]
	return true
}

func (r *bufferedRows) Scan(to ...any) (err error) {
	for i, cell := range r.row {
		switch to := to[i].(type) {
		case *nullText:
			*to = cell
		case *string:
			*to = cell.String
		case *int64:
			*to, err = strconv.ParseInt(cell.String, 10, 64)
		case *int:
			*to, err = strconv.Atoi(cell.String)
		default:
			err = fmt.Errorf("%w: it scans into a %T", ErrNotInBatch, to)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func batched(c Conn) bool {
	_, is := c.(*Batch)
	return is
}
