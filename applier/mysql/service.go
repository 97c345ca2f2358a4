package mysql

import (
	"context"
	"fmt"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/internal/text/safeurl"
	"github.com/waltz-log/waltz/migrations"
)

// At returns the database at an address, for package service. [Open] describes the address.
func At(addr string) service.Database {
	return service.Driver[*Tx, *Snapshot]{
		Address: addr, Dialect: migrations.MySQL, OpenDB: OpenDB, OpenView: OpenLog,
		Write: service.Standard[*Tx], Read: service.Standard[*Snapshot],
		Beside: func(ctx context.Context, suffix string) (service.Database, string, error) {
			return beside(ctx, addr, suffix)
		},
	}.Database()
}

// beside returns the database whose name has a suffix. If it creates it, that gets the same collation.
func beside(ctx context.Context, addr, suffix string) (service.Database, string, error) {
	db, err := OpenDB(addr)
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
	u, err := safeurl.Parse(addr)
	if err != nil {
		return nil, "", err
	}
	u.Path, u.RawPath = "/"+name, ""
	return At(u.String()), "the database " + name, nil
}
