package model

import (
	"context"

	"github.com/waltz-log/waltz/applier/internal/anydb"
	"github.com/waltz-log/waltz/applier/internal/rowtype"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
)

// SQL is the handle of an SQL transaction or a snapshot.
type SQL = anydb.SQL

// Row is one row.
type Row = anydb.Row

// Rows are the rows of a query.
type Rows = anydb.Rows

// View is an SQL transaction or a snapshot of the service's database.
type View struct {
	SQL     SQL
	Dialect sqldialect.Dialect
	// Batch takes the place of SQL in a snapshot that is read in one round trip.
	Batch *sqltable.Batch
	// Loaded is told of the rows that are read by their keys. It may be nil.
	Loaded func(t *Table, keys []string, rows map[string]rowtype.Row)
}

// Loaded has the rows of some keys, as the tables had them at a position.
type Loaded struct {
	At    Position
	Table *Table
	Keys  []string
	Rows  map[string]rowtype.Row // without the missing ones
}

// Conn returns the handle that Waltz's own SQL uses.
func (v View) Conn() sqltable.Conn {
	if v.Batch != nil {
		return v.Batch
	}
	return conn{v.SQL}
}

type conn struct{ SQL }

// counter is a handle that can count the rows of a statement, although its Exec only queues it.
type counter interface {
	Affected(ctx context.Context, query string, args ...any) (int64, error)
}

// Affected returns 1 if the handle can't count, so that no caller skips work that depends on the rows.
func (c conn) Affected(ctx context.Context, query string, args ...any) (int64, error) {
	if h, is := c.SQL.(counter); is {
		return h.Affected(ctx, query, args...)
	}
	if h, is := c.Native().(sqltable.Handle); is {
		return sqltable.Standard(h).Affected(ctx, query, args...)
	}
	return 1, c.Exec(ctx, query, args...)
}

func (c conn) Query(ctx context.Context, query string, args []any, read func(sqltable.Scanner) error) error {
	rows, err := c.SQL.Query(ctx, query, args...)
	if err != nil {
		return err
	}
	defer func() { _ = rows.Close() }() // Err has reported any error
	if err := read(rows); err != nil {
		return err
	}
	return rows.Err()
}

// Noting returns a handle that calls note with each statement before running the statement.
func Noting(inner SQL, note func(query string)) SQL { return noting{inner, note} }

type noting struct {
	SQL
	note func(query string)
}

func (n noting) Exec(ctx context.Context, query string, args ...any) error {
	n.note(query)
	return n.SQL.Exec(ctx, query, args...)
}

func (n noting) QueryRow(ctx context.Context, query string, args ...any) Row {
	n.note(query)
	return n.SQL.QueryRow(ctx, query, args...)
}

func (n noting) Query(ctx context.Context, query string, args ...any) (Rows, error) {
	n.note(query)
	return n.SQL.Query(ctx, query, args...)
}
