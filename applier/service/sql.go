package service

import (
	"context"
	"database/sql"
	"errors"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/memory"
	"github.com/waltz-log/waltz/internal/sqltable"
	"github.com/waltz-log/waltz/migrations"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// View reads the tables as they are at one moment. Use it only in one goroutine, and only until the
// function that got it returns.
type View struct {
	sql     SQL
	dialect sqltable.Dialect
}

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

// Row is one row.
type Row interface{ Scan(dest ...any) error }

// Rows are the rows of a query.
type Rows interface {
	Next() bool
	Scan(dest ...any) error
	Err() error
	Close() error
}

// SQL is what the package of a database offers to this one.
type SQL interface {
	Exec(ctx context.Context, query string, args ...any) error
	QueryRow(ctx context.Context, query string, args ...any) Row
	Query(ctx context.Context, query string, args ...any) (Rows, error)
	Native() any
}

// Standard makes an [SQL] of a handle with the methods of database/sql.
func Standard[H StandardHandle](h H) SQL { return standard[H]{h} }

// StandardHandle has the methods of database/sql that [Standard] needs.
type StandardHandle interface {
	ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error)
	QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error)
	QueryRowContext(ctx context.Context, query string, args ...any) *sql.Row
}

type standard[H StandardHandle] struct{ h H }

func (s standard[H]) Exec(ctx context.Context, query string, args ...any) error {
	_, err := s.h.ExecContext(ctx, query, args...)
	return err
}

func (s standard[H]) QueryRow(ctx context.Context, query string, args ...any) Row {
	return s.h.QueryRowContext(ctx, query, args...)
}

func (s standard[H]) Query(ctx context.Context, query string, args ...any) (Rows, error) {
	rows, err := s.h.QueryContext(ctx, query, args...) //nolint:rowserrcheck // the caller checks it
	if err != nil {
		return nil, err // not rows, which would be a nil pointer in an interface that is not nil
	}
	return rows, nil
}

func (s standard[H]) Native() any { return s.h }

// Database is the database of a service. The function At of package applier/sqlite,
// applier/postgres or applier/mysql returns one.
type Database interface {
	dialect() migrations.Dialect
	openDB() (*sql.DB, error)
	beside(ctx context.Context, suffix string) (Database, string, error)
	open(ctx context.Context, s *Service, o applier.Options) (view, error)
}

var dialects = map[migrations.Dialect]sqltable.Dialect{migrations.SQLite: sqltable.SQLite, migrations.Postgres: sqltable.PostgreSQL, migrations.MySQL: sqltable.MySQL}

// Driver makes a [Database] of the functions of its package. W and R are the types with which
// handlers write and contexts read.
type Driver[W, R any] struct {
	Address  string
	Dialect  migrations.Dialect
	OpenDB   func(address string) (*sql.DB, error)
	OpenView func(ctx context.Context, log applier.Log, address string, o applier.Options, handlers ...applier.Handler[W]) (*applier.Applier[W, R], error)
	Write    func(W) SQL
	Read     func(R) SQL
	// Beside returns a database for other tables with the same names, and creates it if need be. Its name is that
	// of this one with a suffix. place describes it for people. See [Options.Version].
	Beside func(ctx context.Context, suffix string) (_ Database, place string, _ error)
}

// Database returns the database.
func (d Driver[W, R]) Database() Database { return database[W, R]{d} }

type database[W, R any] struct{ d Driver[W, R] }

func (b database[W, R]) dialect() migrations.Dialect { return b.d.Dialect }
func (b database[W, R]) openDB() (*sql.DB, error)    { return b.d.OpenDB(b.d.Address) }

func (b database[W, R]) beside(ctx context.Context, suffix string) (Database, string, error) {
	if b.d.Beside == nil {
		return nil, "", errors.New("its driver can't do that")
	}
	return b.d.Beside(ctx, suffix)
}

// open opens the view. Its handler gets all transactions, because their locks tell whether the service may leave them out.
func (b database[W, R]) open(ctx context.Context, s *Service, o applier.Options) (view, error) {
	apply := func(ctx context.Context, tx W, batch []*decoded) error {
		s.tracer.applying(ctx, batch)
		return s.apply(ctx, View{b.d.Write(tx), s.dialect}, batch)
	}
	handler := applier.OnHeaders(nil, s.decode, apply, (*decoded).keys).Watching(s.events.names())
	a, err := b.d.OpenView(ctx, applier.FromClient(s.log), b.d.Address, o, handler)
	if err != nil {
		return nil, err
	}
	return applied[W, R]{a, func(r R) View { return View{b.d.Read(r), s.dialect} }, b.d.Write}, nil
}

// view is an applier of any database.
type view interface {
	memory.Tables[View]
	HighWaterMark(ctx context.Context, p waltz.Partition) (waltz.ID, error)
	Run(ctx context.Context) error
	Close() error
	passes(err error) bool
	contended(err error) bool
}

type applied[W, R any] struct {
	*applier.Applier[W, R]
	read  func(R) View
	write func(W) SQL
}

func (a applied[W, R]) Snapshot(ctx context.Context, p waltz.Partition, key string, read func(context.Context, View, txcontext.State) error) error {
	return a.Applier.Snapshot(ctx, p, key, func(ctx context.Context, s R, at txcontext.State) error {
		return read(ctx, a.read(s), at)
	})
}

// passes reports whether an error of the database passes by itself.
func (a applied[W, R]) passes(err error) bool {
	fault, is := a.Database().Fault(err)
	return is && fault.Class.Transient()
}

// contended reports whether a statement has only lost to others that wanted the same locks.
func (a applied[W, R]) contended(err error) bool {
	fault, is := a.Database().Fault(err)
	return is && (fault.Locked || fault.Class == applier.ClassRetry)
}

// state is what a decision reads. Only one of the fields is set.
type state struct {
	view  View
	reads *memory.Reads[View]
}

// fromTables lets decisions read the tables.
type fromTables struct{ view }

func (t fromTables) Snapshot(ctx context.Context, p waltz.Partition, key string, read func(context.Context, state, txcontext.State) error) error {
	return t.view.Snapshot(ctx, p, key, func(ctx context.Context, v View, at txcontext.State) error { return read(ctx, state{view: v}, at) })
}

// fromMemory lets decisions read values in memory.
type fromMemory struct{ *memory.View[View] }

func (m fromMemory) Snapshot(ctx context.Context, p waltz.Partition, key string, read func(context.Context, state, txcontext.State) error) error {
	return m.View.Snapshot(ctx, p, key, func(ctx context.Context, r *memory.Reads[View], at txcontext.State) error {
		return read(ctx, state{reads: r}, at)
	})
}
