package service

import (
	"context"
	"database/sql"
	"errors"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/service/internal/model"
	"github.com/waltz-log/waltz/applier/service/internal/store"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/migrations"
	"github.com/waltz-log/waltz/waltz"
)

// Database is the database of a service. The function At of package applier/sqlite,
// applier/postgres or applier/mysql returns one.
type Database interface {
	dialect() sqldialect.Dialect
	openDB() (*sql.DB, error)
	beside(ctx context.Context, suffix string) (Database, string, error)
	open(ctx context.Context, log *waltz.Client, o applier.Options, h handler) (*store.Store, error)
}

// Driver makes a [Database] of the functions of its package. W and R are the types with which
// handlers write and contexts read.
type Driver[W, R any] struct {
	Address  string
	Dialect  migrations.Dialect
	OpenDB   func(address string) (*sql.DB, error)
	OpenView func(ctx context.Context, log applier.Log, address string, o applier.Options, handlers ...applier.Handler[W]) (*applier.Applier[W, R], error)
	Write    func(W) SQL
	Read     func(R) SQL
	// Beside returns a database for other tables with the same names, and creates it if need be. The new name is this
	// database's name with suffix. place describes the new database for people. See [Options.Version].
	Beside func(ctx context.Context, suffix string) (_ Database, place string, _ error)
}

// Database returns the database.
func (d Driver[W, R]) Database() Database { return database[W, R]{d} }

type database[W, R any] struct{ d Driver[W, R] }

func (b database[W, R]) dialect() sqldialect.Dialect { return sqldialect.Of(b.d.Dialect) }
func (b database[W, R]) openDB() (*sql.DB, error)    { return b.d.OpenDB(b.d.Address) }

func (b database[W, R]) beside(ctx context.Context, suffix string) (Database, string, error) {
	if b.d.Beside == nil {
		return nil, "", errors.New("the driver has no function Beside")
	}
	return b.d.Beside(ctx, suffix)
}

// handler applies transactions with any driver. It gets all of them, because their locks tell whether
// the service may skip them.
type handler struct {
	kinds  map[waltz.Header]string
	decode func(c waltz.Committed) (*model.Transaction, error)
	keys   func(t *model.Transaction) []string
	apply  func(ctx context.Context, tx model.View, batch []*model.Transaction) error
}

func (b database[W, R]) open(ctx context.Context, log *waltz.Client, o applier.Options, h handler) (*store.Store, error) {
	dialect := b.dialect()
	apply := func(ctx context.Context, tx W, batch []*model.Transaction) error {
		return h.apply(ctx, model.View{SQL: b.d.Write(tx), Dialect: dialect}, batch)
	}
	all := applier.OnHeaders(nil, h.decode, apply, h.keys).Watching(h.kinds)
	a, err := b.d.OpenView(ctx, applier.FromClient(log), b.d.Address, o, all)
	if err != nil {
		return nil, err
	}
	return store.New(o.Name, log, a, store.Handles[W, R]{Dialect: dialect, Write: b.d.Write, Read: b.d.Read}), nil
}
