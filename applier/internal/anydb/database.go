// Package anydb is a database without the types of its adapter. Each adapter makes one, and package service uses it.
// So neither imports the other: a program with contexts links no service, and a service only the adapter that it names.
package anydb

import (
	"context"
	"database/sql"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/migrations"
)

// Database is the database of a service. The function At of package applier/sqlite, applier/postgres or
// applier/mysql returns one. It has no methods for applications.
type Database interface{ source() *Source }

// Of returns the functions of a database.
func Of(d Database) *Source { return d.source() }

// Source opens a database. Its fields are those of a [Driver], with the address filled in.
type Source struct {
	Address  string
	Dialect  sqldialect.Dialect
	OpenDB   func() (*sql.DB, error)
	OpenView func(ctx context.Context, log applier.Log, o applier.Options, h Handler) (*View, error)
	Beside   func(ctx context.Context, suffix string) (_ Database, place string, _ error)
	Existing func(ctx context.Context) (map[int]*sql.DB, error)
}

func (s *Source) source() *Source { return s }

// Driver makes a [Database] of the functions of an adapter. W and R are the types with which handlers write and
// contexts read.
type Driver[W, R any] struct {
	Address  string
	Dialect  migrations.Dialect
	OpenDB   func(address string) (*sql.DB, error)
	OpenView func(ctx context.Context, log applier.Log, address string, o applier.Options, handlers ...applier.Handler[W]) (*applier.Applier[W, R], error)
	Write    func(W) SQL
	Read     func(R) SQL
	// Beside returns a database for other tables with the same names, and creates it if need be. The new name is this
	// database's name with suffix. place describes the new database for people.
	Beside func(ctx context.Context, suffix string) (_ Database, place string, _ error)
	// Existing opens this database, as version 1, and those that Beside has created, by their versions. It skips
	// what does not exist, and creates nothing. The caller closes the pools. If it is nil, the catalog lists the schemas.
	Existing func(ctx context.Context) (map[int]*sql.DB, error)
}

// Database returns the database.
func (d Driver[W, R]) Database() Database {
	return &Source{
		Address:  d.Address,
		Dialect:  sqldialect.Of(d.Dialect),
		OpenDB:   func() (*sql.DB, error) { return d.OpenDB(d.Address) },
		OpenView: d.openView,
		Beside:   d.Beside,
		Existing: d.Existing,
	}
}
