package mysql

import (
	"context"
	"database/sql"
	"fmt"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/internal/anydb"
	"github.com/waltz-log/waltz/internal/sql/connlimit"
	"github.com/waltz-log/waltz/internal/text/safeurl"
	"github.com/waltz-log/waltz/migrations"
)

// At returns the database at an address, for package service. [Open] describes the address.
func At(addr string) anydb.Database { return login{url: addr}.at() }

// AtWithPassword is like [At], but each new connection gets its password from a function, such as one that
// makes IAM tokens. The function must not be nil, and may be called concurrently.
func AtWithPassword(addr string, password func(context.Context) (string, error)) anydb.Database {
	return login{addr, &password}.at()
}

func (l login) at() anydb.Database {
	return anydb.Driver[*Tx, *Snapshot]{
		Address: l.url, Dialect: migrations.MySQL, OpenDB: l.openDB, OpenView: l.openView, Beside: l.beside,
		Write: anydb.Standard[*Tx], Read: anydb.Standard[*Snapshot],
	}.Database()
}

func (l login) openDB(addr string) (*sql.DB, error) {
	a, err := parse(addr)
	if err != nil {
		return nil, err
	}

	a.password = l.password
	return a.connector(writes, 0).lend(connlimit.Work, 0), nil
}

func (l login) openView(ctx context.Context, log applier.Log, addr string, o applier.Options, handlers ...Handler) (*View, error) {
	a, err := parse(addr)
	if err != nil {
		return nil, err
	}

	a.password = l.password
	a.work = connlimit.WorkDefault
	return a.open(ctx, log, o, handlers)
}

// beside returns the database whose name has a suffix. If it creates it, that gets the same collation.
func (l login) beside(ctx context.Context, suffix string) (anydb.Database, string, error) {
	db, err := l.openDB(l.url)
	if err != nil {
		return nil, "", err
	}
	defer db.Close()
	var name, collation string
	var found int
	err = db.QueryRowContext(ctx, `SELECT CONCAT(DATABASE(), ?), @@collation_database, COUNT(*) FROM information_schema.schemata WHERE schema_name = CONCAT(DATABASE(), ?)`, suffix, suffix).
		Scan(&name, &collation, &found)
	if err == nil && found == 0 {
		_, err = db.ExecContext(ctx, "CREATE DATABASE IF NOT EXISTS "+quote(name)+" COLLATE "+collation)
	}
	if err != nil {
		return nil, "", fmt.Errorf("create the database %s: %w", name, err)
	}
	u, err := safeurl.Parse(l.url)
	if err != nil {
		return nil, "", err
	}
	u.Path, u.RawPath = "/"+name, ""
	return login{u.String(), l.password}.at(), "the database " + name, nil
}
