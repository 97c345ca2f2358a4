package service

import (
	"context"

	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/waltz"
)

// View reads the tables as they are at one moment. Use it only in one goroutine, and only until the
// function that got it returns.
type View struct {
	sql     model.SQL
	dialect sqldialect.Dialect
}

func viewOf(v model.View) View { return View{v.SQL, v.Dialect} }

// QueryRow executes a query for one row. Scan returns its error. If there is no row, that is
// sql.ErrNoRows on every database.
func (v View) QueryRow(ctx context.Context, query string, args ...any) Row {
	return v.sql.QueryRow(ctx, query, args...)
}

// Query executes a query. Close the rows before the next call.
func (v View) Query(ctx context.Context, query string, args ...any) (Rows, error) {
	return v.sql.Query(ctx, query, args...)
}

// Native returns the handle of the database's package, for generated code and for functions that
// only one database has. On SQLite it is a sqlite.Tx or sqlite.Snapshot, on PostgreSQL a
// *postgres.Tx or *postgres.Snapshot, and on MySQL a *mysql.Tx or *mysql.Snapshot.
func (v View) Native() any { return v.sql.Native() }

// Tx writes a committed transaction into the tables. Its fields describe this transaction, for
// example its ID and its time. Use it only in one goroutine, and only until the function that got
// it returns.
type Tx struct {
	View
	waltz.Committed
}

// Exec executes a statement that writes. On PostgreSQL it does not wait for the answer. An error
// then comes later, and has the same effect.
func (t Tx) Exec(ctx context.Context, query string, args ...any) error {
	return t.sql.Exec(ctx, query, args...)
}

// Row is one row. It has the method Scan(dest ...any) error.
type Row = model.Row

// Rows are the rows of a query. They have the methods Next, Scan, Err and Close of *sql.Rows.
type Rows = model.Rows
