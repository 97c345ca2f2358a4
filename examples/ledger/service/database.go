package service

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/mysql"
	"github.com/waltz-log/waltz/applier/postgres"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/applier/verify"
	"github.com/waltz-log/waltz/examples/ledger/ledger"
	"github.com/waltz-log/waltz/examples/ledger/upgrade"
	"github.com/waltz-log/waltz/migrations"
	"github.com/waltz-log/waltz/waltz"
)

// Database is the place of the ledger's tables. Its address chooses the driver.
type Database struct {
	Dialect migrations.Dialect
	// Verify replays the log in a scratch database, and compares all rows.
	Verify func(context.Context, *waltz.Client, applier.Options, verify.Options) (*verify.Result, error)

	address string
	file    string // only of SQLite
	openDB  func(address string) (*sql.DB, error)
	open    func(context.Context, *waltz.Client, Options) (*Service, error)
}

// ParseDatabase reads an address. It does not connect.
func ParseDatabase(address string) (d Database, err error) {
	switch {
	case postgres.IsURL(address):
		return newDatabase(address, migrations.Postgres, postgres.OpenDB, postgres.Open, postgres.Verify), nil
	case mysql.IsURL(address):
		return newDatabase(address, migrations.MySQL, mysql.OpenDB, mysql.Open, mysql.Verify), nil
	case sqlite.IsURL(address):
		d = newDatabase(address, migrations.SQLite, sqlite.OpenDB, sqlite.Open, sqlite.Verify)
		d.file, err = sqlite.Path(address)
		return d, err
	}
	return d, errors.New("the address has an unknown scheme: want sqlite://, postgres:// or mysql://") // it may have a password
}

func newDatabase[T ledger.Tx, S ledger.Querier](
	address string, dialect migrations.Dialect, openDB func(string) (*sql.DB, error),
	openView func(context.Context, *waltz.Client, string, applier.Options, ...applier.Handler[T]) (*applier.Applier[T, S], error),
	verifyView func(context.Context, *waltz.Client, string, applier.Options, verify.Options, ...applier.Handler[T]) (*verify.Result, error),
) Database {
	handlers := ledger.Handlers[T](dialect)
	for i := range handlers {
		handlers[i] = applier.Keyed(handlers[i], accountsOf)
	}

	d := Database{Dialect: dialect, address: address, openDB: openDB}
	d.Verify = func(ctx context.Context, log *waltz.Client, o applier.Options, v verify.Options) (*verify.Result, error) {
		v.Migrate = ledger.Migrations(dialect).Up
		return verifyView(ctx, log, address, o, v, handlers...)
	}
	d.open = func(ctx context.Context, log *waltz.Client, o Options) (*Service, error) {
		view, err := openView(ctx, log, address, o.View, handlers...)
		if err != nil {
			return nil, err
		}
		l, err := ledger.New(log, view, dialect, o.Runner)
		if err != nil {
			return nil, errors.Join(err, view.Close())
		}
		return &Service{Ledger: l, Applier: view, Fault: view.Database().Fault, logger: o.Logger}, nil
	}
	return d
}

// accountsOf returns the customers' accounts that an entry changes, for [applier.PolicyQuarantineKey].
func accountsOf(r waltz.Record[ledger.Entry]) (keys []string) {
	add := func(a ledger.Account) {
		if a > 0 {
			keys = append(keys, fmt.Sprint(a))
		}
	}
	add(r.Value.Account)
	if r.Value.Hold != nil {
		add(r.Value.Hold.From)
	}
	for _, p := range r.Value.Postings {
		add(p.Account)
	}
	return keys
}

// Migrate creates or updates the tables. Several processes may do so at once.
func (d Database) Migrate(ctx context.Context) error {
	if d.file != "" {
		if err := os.MkdirAll(filepath.Dir(d.file), 0o755); err != nil {
			return err
		}
	}
	db, err := d.openDB(d.address)
	if err != nil {
		return err
	}
	defer db.Close()
	return d.eachProgram(ctx, db, func(p migrations.Program) error {
		if p.Check(ctx, db) == nil { // an ordinary start needs no right to create tables
			return nil
		}
		return p.Up(ctx, db)
	})
}

// Connect returns a pool for reading the tables, which must exist. The caller closes it.
func (d Database) Connect(ctx context.Context) (*sql.DB, error) {
	if _, err := os.Stat(d.file); d.file != "" && err != nil {
		return nil, fmt.Errorf("there is no view: %w", err)
	}
	db, err := d.openDB(d.address)
	if err != nil {
		return nil, err
	}
	err = d.eachProgram(ctx, db, func(p migrations.Program) error { return p.Check(ctx, db) })
	if errors.Is(err, migrations.ErrPending) {
		err = fmt.Errorf("%w; ledger migrate runs them", err)
	}
	if err != nil {
		return nil, errors.Join(err, db.Close())
	}
	return db, nil
}

func (d Database) eachProgram(ctx context.Context, db *sql.DB, do func(migrations.Program) error) error {
	if err := do(ledger.Migrations(d.Dialect)); err != nil {
		return err
	}
	earlier, needed, err := upgrade.Migrations(ctx, db, d.Dialect)
	if err != nil || !needed {
		return err
	}
	return do(earlier)
}
