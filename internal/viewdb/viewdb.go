// Package viewdb looks into a database with views, for the command line and the console. It only
// reads: it creates no file and runs no migration.
package viewdb

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/internal/safeurl"
	"github.com/waltz-log/waltz/internal/shell"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/migrations"
)

// ErrMissing: the address names an SQLite file that does not exist.
var ErrMissing = errors.New("no such database")

// Find returns an [ErrMissing] for a file that SQLite would create. A server itself reports a
// missing database.
func Find(address string) error {
	if !sqlite.IsURL(address) {
		return nil
	}
	file, err := sqlite.Path(address)
	if err != nil {
		return err
	}
	if _, err := os.Stat(file); errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%w: %s", ErrMissing, file)
	} else if err != nil {
		return fmt.Errorf("open database: %w", err)
	}
	return nil
}

// MigrateUp returns the command that creates Waltz's tables. It has no password.
func MigrateUp(address string) string {
	return "waltz migrate up --db " + shell.Quote(safeurl.Show(address))
}

// Schema returns the version of Waltz's tables in a database, or 0 if it has none, and the version
// of this release.
func Schema(ctx context.Context, address string) (has, known int64, err error) {
	dialect, err := sqldb.DialectOf(address)
	if err == nil {
		err = Find(address)
	}
	if err != nil {
		return 0, 0, err
	}
	err = sqldb.With(address, func(db *sql.DB) error {
		m, err := migrations.New(db, dialect, migrations.Options{})
		if err != nil {
			return err
		}
		known = m.Known()
		has, err = m.Version(ctx)
		return err
	})
	return has, known, err
}

// Stopped returns the error codes of the partitions that an error has stopped, by the numbers of their rows.
// A code may be "".
func Stopped(ctx context.Context, address string) (map[int64]string, error) {
	codes := map[int64]string{}
	query := fmt.Sprintf("SELECT number, last_error_code FROM waltz_high_water_marks WHERE state = '%s'", applier.StateStopped)
	return codes, eachRow(ctx, address, query, func(rows *sql.Rows) error {
		var number int64
		var code string
		err := rows.Scan(&number, &code)
		codes[number] = code
		return err
	})
}

func eachRow(ctx context.Context, address, query string, scan func(*sql.Rows) error) error {
	return sqldb.With(address, func(db *sql.DB) error {
		rows, err := db.QueryContext(ctx, query)
		if err != nil {
			return err
		}
		defer rows.Close()
		for rows.Next() {
			if err := scan(rows); err != nil {
				return err
			}
		}
		return rows.Err()
	})
}
