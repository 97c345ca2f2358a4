package sqldb

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/waltz-log/waltz/internal/sql/pgaddress"
	"github.com/waltz-log/waltz/internal/text/fileurl"
	"github.com/waltz-log/waltz/internal/text/safeurl"
	"github.com/waltz-log/waltz/migrations"
)

// dropMax is the longest time for dropping a scratch place.
const dropMax = 30 * time.Second

// WithScratch calls do with the address of an empty place for tables: a schema on PostgreSQL, a
// database on MySQL and MariaDB, a folder beside the file on SQLite. So benchmarks and tests never
// touch the user's tables. The name of the place begins with prefix. It is dropped afterwards,
// even if ctx has ended.
func WithScratch(ctx context.Context, address, prefix string, do func(address string) error) (err error) {
	dialect, err := DialectOf(address)
	if err != nil {
		return err
	}
	u, err := safeurl.Parse(address)
	if err != nil {
		return errors.New("the address of the database is malformed") // without the address, which may have a password
	}
	name := prefix + strings.ToLower(rand.Text()[:10])
	var create, drop string
	switch dialect {
	case migrations.SQLite:
		return withFolder(filepath.Join(filepath.Dir(fileurl.Path(u)), name), do)
	case migrations.Postgres:
		create, drop = "CREATE SCHEMA "+name, "DROP SCHEMA IF EXISTS "+name+" CASCADE"
		pgaddress.SetSchema(u, name)
	case migrations.MySQL:
		create, drop = "CREATE DATABASE "+name, "DROP DATABASE IF EXISTS "+name
		u.Path = "/" + name
	}
	if err := Exec(ctx, address, create); err != nil {
		return fmt.Errorf("make %s: %w", name, err)
	}
	defer func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), dropMax)
		defer cancel()
		err = errors.Join(err, Exec(ctx, address, drop))
	}()
	return do(u.String())
}

func withFolder(dir string, do func(address string) error) (err error) {
	if err := os.Mkdir(dir, 0o755); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	return do("sqlite://" + filepath.Join(dir, "view.db"))
}
