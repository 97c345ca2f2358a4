package view

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/verify"
	"github.com/waltz-log/waltz/migrations"
)

// kind has everything that differs between the databases.
type kind struct {
	name      string // of the folder of its migrations
	framework migrations.Dialect
	form      string // of its addresses, for people
	isURL     func(address string) bool
	check     func(address string) error // returns an error if the address is malformed
	prepare   func(address string) error // is called before a view is created
	exists    func(address string) error // returns an error if there is no database; nil: only connecting tells
	missing   func(err error) bool       // reports whether err means that a table is missing, or that this is not a database
	openDB    func(address string) (*sql.DB, error)
	isolation sql.IsolationLevel // with it, an SQL transaction sees one state
	lock      string             // must precede the queries of such a transaction, or ""
	open      func(ctx context.Context, k *kind, log applier.Log, address string, db *sql.DB, o applier.Options) (View, error)
	asks      func(db asker) Querier

	openReader func(address string) (*sql.DB, error) // never creates anything
}

// kinds returns the kinds of databases that the ledger's view can be in.
func kinds() []*kind { return []*kind{sqliteKind(), postgresKind(), mysqlKind()} }

// Forms returns the forms of the addresses that ParseDatabase accepts, for people.
func Forms() (forms []string) {
	for _, k := range kinds() {
		forms = append(forms, k.form)
	}
	return forms
}

// Database is the place where the view is, or will be.
type Database struct {
	kind    *kind
	address string
}

// ParseDatabase reads an address. It does not connect to the database.
func ParseDatabase(address string) (Database, error) {
	for _, k := range kinds() {
		if !k.isURL(address) {
			continue
		}
		if err := k.check(address); err != nil {
			return Database{}, err
		}
		return Database{k, address}, nil
	}
	// The address is not shown: it may hold a password.
	return Database{}, fmt.Errorf("the address has an unknown scheme: want %s", or(Forms()))
}

var passwords = regexp.MustCompile(`(?i)(password=)[^&\s]*`)

// Redacted returns an address without its password. The address may be malformed.
func Redacted(address string) string {
	scheme, rest, is := strings.Cut(address, "://")
	if scheme += "://"; !is {
		scheme, rest = "", address
	}
	// The password may contain any character, even one that should have been escaped.
	if at := strings.LastIndexByte(rest, '@'); at >= 0 && rest[0] != '/' {
		if user, _, has := strings.Cut(rest[:at], ":"); has {
			rest = user + ":xxxxx" + rest[at:]
		}
	}
	return scheme + passwords.ReplaceAllString(rest, "${1}xxxxx")
}

// or joins words like this: a, b or c.
func or(words []string) (s string) {
	for i, w := range words {
		switch i {
		case 0:
		case len(words) - 1:
			s += " or "
		default:
			s += ", "
		}
		s += w
	}
	return s
}

// besideMax is the most connections that a view opens in addition to those of the applier.
const besideMax = 4

// Open creates or updates the ledger's tables, and opens the view of a log. Any number of
// processes may do so at the same time.
func (d Database) Open(ctx context.Context, log applier.Log, o applier.Options) (v View, err error) {
	if err := d.kind.prepare(d.address); err != nil {
		return nil, err
	}
	db, err := d.kind.openDB(d.address)
	if err != nil {
		return nil, err
	}
	db.SetMaxOpenConns(besideMax)
	if err := d.kind.migrate(ctx, db); err != nil {
		return nil, errors.Join(err, db.Close())
	}
	o.Name = Name
	v, err = d.kind.open(ctx, d.kind, log, d.address, db, o)
	if err != nil {
		return nil, errors.Join(err, db.Close())
	}
	return v, nil
}

// Record calls check, and stores its verdict on the view for waltz status.
func (d Database) Record(ctx context.Context, check func() (differs bool, err error)) error {
	db, err := d.kind.openDB(d.address)
	if err != nil {
		return err
	}

	audit := verify.Audit{Name: "ledger", DB: db, Dialect: d.kind.framework, View: applier.Options{Name: Name}, VersionTable: VersionTable, Replays: true}
	err = audit.Record(ctx, check)
	return errors.Join(err, db.Close())
}

// ErrNoView means that there is no view in the database, or only a part of it.
var ErrNoView = errors.New("there is no view")

// Exists returns an error if there is no view.
func (d Database) Exists(ctx context.Context) error {
	_, closeDB, err := d.Reader(ctx)
	if err == nil {
		err = closeDB()
	}
	return err
}

// Reader opens an existing view for reading. It changes nothing, and works whether or not a
// service is running.
func (d Database) Reader(ctx context.Context) (ask Querier, closeDB func() error, err error) {
	db, err := d.reader()
	if err != nil {
		return nil, nil, err
	}
	ask = d.kind.asks(db)
	if _, _, err := FindAccount(ctx, ask, 0); err != nil { // there is no account 0, but its table must exist
		return nil, nil, errors.Join(d.missing(err), db.Close())
	}
	return ask, db.Close, nil
}

// Look calls read with one state of an existing view. It changes nothing, and works whether
// or not a service is running. It returns ErrNoView if tables are missing, or if the address
// is not that of a database.
func (d Database) Look(ctx context.Context, read func(ctx context.Context, ask Querier) error) error {
	db, err := d.reader()
	if err != nil {
		return err
	}
	return errors.Join(d.missing(d.look(ctx, db, read)), db.Close())
}

func (d Database) look(ctx context.Context, db *sql.DB, read func(ctx context.Context, ask Querier) error) error {
	tx, err := db.BeginTx(ctx, &sql.TxOptions{ReadOnly: true, Isolation: d.kind.isolation})
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }() // nothing was written
	if d.kind.lock != "" {
		if _, err := tx.ExecContext(ctx, d.kind.lock); err != nil {
			return err
		}
	}
	return read(ctx, d.kind.asks(tx))
}

func (d Database) reader() (*sql.DB, error) {
	if d.kind.exists != nil {
		if err := d.kind.exists(d.address); err != nil {
			return nil, fmt.Errorf("%w: %w", ErrNoView, err)
		}
	}
	return d.kind.openReader(d.address)
}

func (d Database) missing(err error) error {
	if err != nil && d.kind.missing(err) {
		return fmt.Errorf("%w: %w", ErrNoView, err)
	}
	return err
}
