package service

import (
	"context"
	"database/sql"
	"errors"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/service/internal/applying/store"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/survey"
	"github.com/waltz-log/waltz/internal/sql/sqlcatalog"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/migrations"
	"github.com/waltz-log/waltz/waltz"
)

// Database is the database of a service. The function At of package applier/sqlite,
// applier/postgres or applier/mysql returns one.
type Database interface {
	dialect() sqldialect.Dialect
	address() string
	openDB() (*sql.DB, error)
	existing(ctx context.Context, alone bool) (map[int]*sql.DB, error)
	beside(ctx context.Context, suffix string) (Database, string, error)
	open(ctx context.Context, log *waltz.Client, o applier.Options, h handler) (*store.Store, error)
	openEach(ctx context.Context, log applier.Log, o applier.Options, apply func(context.Context, model.View, waltz.Committed) error) (store.Applier, error)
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
	// Existing opens this database, as version 1, and those that Beside has created, by their versions. It skips
	// what does not exist, and creates nothing. The caller closes the pools. Default: ask the catalog for its schemas.
	Existing func(ctx context.Context) (map[int]*sql.DB, error)
}

// Database returns the database.
func (d Driver[W, R]) Database() Database { return database[W, R]{d} }

type database[W, R any] struct{ d Driver[W, R] }

func (b database[W, R]) dialect() sqldialect.Dialect { return sqldialect.Of(b.d.Dialect) }
func (b database[W, R]) address() string             { return b.d.Address }
func (b database[W, R]) openDB() (*sql.DB, error)    { return b.d.OpenDB(b.d.Address) }

func (b database[W, R]) beside(ctx context.Context, suffix string) (Database, string, error) {
	if b.d.Beside == nil {
		return nil, "", errors.New("the driver has no function Beside")
	}
	return b.d.Beside(ctx, suffix)
}

// existing implements [Driver.Existing]. With alone, the caller needs no later versions.
func (b database[W, R]) existing(ctx context.Context, alone bool) (map[int]*sql.DB, error) {
	if b.d.Existing != nil {
		return b.d.Existing(ctx)
	}
	first, err := b.openDB()
	if err != nil {
		return nil, err
	}
	pools := map[int]*sql.DB{1: first}
	if alone || b.d.Beside == nil {
		return pools, nil
	}
	if err := b.addLaterVersions(ctx, pools); err != nil {
		survey.Close(pools)
		return nil, err
	}
	return pools, nil
}

func (b database[W, R]) addLaterVersions(ctx context.Context, pools map[int]*sql.DB) error {
	catalog := sqlcatalog.On(sqltable.Standard(pools[1]), b.dialect())
	first, err := catalog.Schema(ctx)
	if err != nil {
		return err
	}
	names, err := catalog.Schemas(ctx)
	if err != nil {
		return err
	}
	for _, name := range names {
		version, is := viewstate.LaterVersion(b.dialect(), first, name)
		if !is {
			continue
		}
		later, _, err := b.beside(ctx, viewstate.VersionSuffix(version))
		if err != nil {
			return err
		}
		db, err := later.openDB()
		if err != nil {
			return err
		}
		pools[version] = db
	}
	return nil
}

// existingVersions returns a pool for each version of a service whose file, schema or database exists.
func existingVersions(ctx context.Context, o *Options) (map[int]*sql.DB, error) {
	pools, err := o.Database.existing(ctx, o.OwnDatabase)
	if err != nil || !o.OwnDatabase {
		return pools, err
	}
	own := map[int]*sql.DB{}
	if db := pools[1]; db != nil {
		own[o.Version] = db
		delete(pools, 1)
	}
	survey.Close(pools)
	return own, nil
}

// handler applies transactions with any driver. It gets all of them, because their locks tell whether
// the service may skip them.
type handler struct {
	kinds  map[waltz.Header]string
	decode func(c waltz.Committed) (*model.Transaction, error)
	keys   func(t *model.Transaction) []string
	apply  func(ctx context.Context, tx model.View, batch []*model.Transaction) error
	hooks  store.Hooks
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
	return store.New(o.Name, log, a, store.Handles[W, R]{Dialect: dialect, Write: b.d.Write, Read: b.d.Read}, h.hooks), nil
}

// openEach opens a bare view, which passes each transaction to apply.
func (b database[W, R]) openEach(ctx context.Context, log applier.Log, o applier.Options, apply func(context.Context, model.View, waltz.Committed) error) (store.Applier, error) {
	keep := func(c waltz.Committed) (waltz.Committed, error) { return c, nil }
	each := func(ctx context.Context, tx W, batch []waltz.Committed) error {
		view := model.View{SQL: b.d.Write(tx), Dialect: b.dialect()}
		for _, c := range batch {
			if err := apply(ctx, view, c); err != nil {
				return err
			}
		}
		return nil
	}
	return b.d.OpenView(ctx, log, b.d.Address, o, applier.OnHeaders(nil, keep, each, nil))
}
