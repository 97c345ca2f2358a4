package service

import (
	"context"
	"database/sql"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/internal/anydb"
	"github.com/waltz-log/waltz/applier/service/internal/applying/store"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/survey"
	"github.com/waltz-log/waltz/internal/sql/sqlcatalog"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/waltz"
)

// Database is the database of a service. The function At of package applier/sqlite,
// applier/postgres or applier/mysql returns one.
type Database = anydb.Database

// openExisting opens a database, as version 1, and the later versions beside it. With alone, the caller needs no later ones.
func openExisting(ctx context.Context, database Database, alone bool) (map[int]*sql.DB, error) {
	d := anydb.Of(database)
	if d.Existing != nil {
		return d.Existing(ctx)
	}
	first, err := d.OpenDB()
	if err != nil {
		return nil, err
	}
	pools := map[int]*sql.DB{1: first}
	if alone || d.Beside == nil {
		return pools, nil
	}
	if err := addLaterVersions(ctx, d, pools); err != nil {
		survey.Close(pools)
		return nil, err
	}
	return pools, nil
}

func addLaterVersions(ctx context.Context, d *anydb.Source, pools map[int]*sql.DB) error {
	catalog := sqlcatalog.On(sqltable.Standard(pools[1]), d.Dialect)
	first, err := catalog.Schema(ctx)
	if err != nil {
		return err
	}
	names, err := catalog.Schemas(ctx)
	if err != nil {
		return err
	}
	for _, name := range names {
		version, is := viewstate.LaterVersion(d.Dialect, first, name)
		if !is {
			continue
		}
		later, _, err := d.Beside(ctx, viewstate.VersionSuffix(version))
		if err != nil {
			return err
		}
		db, err := anydb.Of(later).OpenDB()
		if err != nil {
			return err
		}
		pools[version] = db
	}
	return nil
}

// existingVersions returns a pool for each version of a service whose file, schema or database exists.
func existingVersions(ctx context.Context, o *Options) (map[int]*sql.DB, error) {
	pools, err := openExisting(ctx, o.Database, o.OwnDatabase)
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

// openStore opens the view of a service.
func openStore(ctx context.Context, database Database, log *waltz.Client, o applier.Options, h handler) (*store.Store, error) {
	d := anydb.Of(database)
	view, err := d.OpenView(ctx, applier.FromClient(log), o, anydb.Handler{
		Watching: h.kinds,
		Decode:   func(c waltz.Committed) (any, error) { return h.decode(c) },
		Keys:     func(decoded any) []string { return h.keys(decoded.(*model.Transaction)) },
		Apply: func(ctx context.Context, tx model.SQL, decoded []any) error {
			batch := make([]*model.Transaction, len(decoded))
			for i, t := range decoded {
				batch[i] = t.(*model.Transaction)
			}
			return h.apply(ctx, model.View{SQL: tx, Dialect: d.Dialect}, batch)
		},
	})
	if err != nil {
		return nil, err
	}
	return store.New(o.Name, log, view, d.Dialect, h.hooks), nil
}

// openEach opens a bare view, which passes each transaction to apply.
func openEach(ctx context.Context, database Database, log applier.Log, o applier.Options, apply func(context.Context, model.View, waltz.Committed) error) (store.Applier, error) {
	d := anydb.Of(database)
	view, err := d.OpenView(ctx, log, o, anydb.Handler{
		Decode: func(c waltz.Committed) (any, error) { return c, nil },
		Apply: func(ctx context.Context, tx model.SQL, batch []any) error {
			for _, c := range batch {
				if err := apply(ctx, model.View{SQL: tx, Dialect: d.Dialect}, c.(waltz.Committed)); err != nil {
					return err
				}
			}
			return nil
		},
	})
	if err != nil {
		return nil, err
	}
	return view.Applier, nil
}
