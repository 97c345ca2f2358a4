// Package scratch makes a place for tables that exist only for a while: a schema on PostgreSQL, a
// database on MySQL and MariaDB, a folder beside the file on SQLite. So benchmarks and tests never
// touch the tables of the user's database.
package scratch

import (
	"context"
	"crypto/rand"
	"database/sql"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"
)

// Place is an empty place in a database.
type Place struct {
	Address string // tables are created there
	drop    func(context.Context) error
}

// New creates a place. open opens the database with this address. The name of the place begins with
// prefix.
func New(ctx context.Context, address, prefix string, open func(address string) (*sql.DB, error)) (*Place, error) {
	name := prefix + strings.ToLower(rand.Text()[:10])
	u, err := url.Parse(address)
	if err != nil {
		return nil, errors.New("the address of the database is malformed") // without the address, which may have a password
	}
	at := *u
	var kind string
	switch {
	case strings.HasPrefix(u.Scheme, "postgres"):
		kind = "SCHEMA"
		q := u.Query()
		q.Set("search_path", name)
		at.RawQuery = q.Encode()
	case u.Scheme == "mysql":
		kind = "DATABASE"
		at.Path = "/" + name
	default:
		return folder(u.Path, name)
	}
	run := func(ctx context.Context, statement string) error {
		db, err := open(address)
		if err != nil {
			return err
		}
		_, err = db.ExecContext(ctx, statement)
		return errors.Join(err, db.Close())
	}
	if err := run(ctx, "CREATE "+kind+" "+name); err != nil {
		return nil, fmt.Errorf("make %s: %w", name, err)
	}
	drop := "DROP " + kind + " IF EXISTS " + name
	if kind == "SCHEMA" {
		drop += " CASCADE"
	}
	return &Place{at.String(), func(ctx context.Context) error { return run(ctx, drop) }}, nil
}

func folder(file, name string) (*Place, error) {
	dir := filepath.Join(filepath.Dir(file), name)
	if err := os.Mkdir(dir, 0o755); err != nil {
		return nil, err
	}
	return &Place{"sqlite://" + filepath.Join(dir, "view.db"), func(context.Context) error { return os.RemoveAll(dir) }}, nil
}

// Drop removes the place with its tables.
func (p *Place) Drop(ctx context.Context) error { return p.drop(ctx) }
