// Package viewdb looks into a database with views, for the command line and the console. It only
// reads: it creates no file and runs no migration.
package viewdb

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"regexp"

	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/internal/sql/schemaguard"
	"github.com/waltz-log/waltz/internal/sql/sqlcatalog"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/migrations"
)

// ErrMissing: the address names an SQLite file that does not exist.
var ErrMissing = errors.New("no such database")

var (
	// pathRefused matches PgBouncer's refusal, which has no error code of its own.
	pathRefused = regexp.MustCompile(`unsupported startup parameter.*: (search_path|options)`)
	errPooler   = errors.New("a pooler refuses the parameter search_path or options, which chooses the schema: give this command the database's direct address")
)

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

// DB is a database that exists.
type DB struct {
	Pool    *sql.DB
	Dialect sqldialect.Dialect
}

// With calls do with a database, and closes it.
func With(address string, do func(DB) error) error {
	kind, err := sqldb.DialectOf(address)
	if err == nil {
		err = Find(address)
	}
	if err != nil {
		return err
	}
	pool, err := sqldb.Share(address)
	if err != nil {
		return err
	}
	defer pool.Close()

	err = do(DB{pool, sqldialect.Of(kind)})
	if err != nil && pathRefused.MatchString(err.Error()) {
		return errPooler
	}
	return err
}

// Schema returns the version of Waltz's tables, or 0 if there are none, and the version of this release.
func (db DB) Schema(ctx context.Context) (has, known int64, err error) {
	m, err := migrations.New(db.Pool, migrations.Dialect(db.Dialect.ID()), migrations.Options{})
	if err != nil {
		return 0, 0, err
	}
	has, err = m.Version(ctx)
	return has, m.Known(), err
}

// Catalog returns the catalog of the database.
func (db DB) Catalog() sqlcatalog.Catalog {
	return sqlcatalog.On(sqltable.Standard(db.Pool), db.Dialect)
}

// State returns Waltz's tables in the database.
func (db DB) State() viewstate.Store { return viewstate.On(sqltable.Standard(db.Pool), db.Dialect) }

// Snapshot calls read with one state of Waltz's tables.
func (db DB) Snapshot(ctx context.Context, read func(viewstate.Store) error) error {
	tx, err := sqltable.BeginSnapshot(ctx, db.Pool, db.Dialect)
	if err != nil {
		return err
	}
	defer tx.Rollback()
	if err := read(viewstate.On(sqltable.Standard(tx), db.Dialect)); err != nil {
		return err
	}
	return schemaguard.Confirm(ctx, sqltable.Standard(tx), db.Dialect)
}

// Stopped returns the error codes of the partitions that an error has stopped, by the numbers of their rows.
// A code may be "".
func (db DB) Stopped(ctx context.Context) (map[int64]string, error) {
	marks, err := db.State().AllMarks(ctx)
	codes := map[int64]string{}
	for _, m := range marks {
		if m.Stopped {
			codes[int64(m.Number)] = m.Code
		}
	}
	return codes, err
}

// ServiceVersions returns the Version of each service that has deploy metadata, as far as the user
// may read that. The version of its view is always 1.
func (db DB) ServiceVersions(ctx context.Context) (map[string]int, error) {
	versions := map[string]int{}
	if readable, err := db.Catalog().Readable(ctx, viewstate.MetadataTable); err != nil || !readable {
		return versions, err
	}
	all, err := db.State().AllMetadata(ctx)
	for name, text := range all {
		var metadata struct{ Version int }
		if json.Unmarshal([]byte(text), &metadata) == nil && metadata.Version > 0 {
			versions[name] = metadata.Version
		}
	}
	return versions, err
}
