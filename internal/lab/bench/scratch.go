package bench

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"

	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/text/safeurl"
)

// prefix begins the name of everything that a benchmark makes for a while.
const prefix = "waltz_bench_"

// WithTables creates tables in a scratch place of a database, calls do with its address, and drops it.
func WithTables(ctx context.Context, database string, tables []string, do func(address string) error) error {
	return sqldb.WithScratch(ctx, database, prefix, func(address string) error {
		if err := sqldb.Exec(ctx, address, tables...); err != nil {
			return fmt.Errorf("make the tables in %s: %w", safeurl.Show(address), err)
		}
		return do(address)
	})
}

// WithFolder calls do with the absolute path of a new folder below parent, and removes it.
func WithFolder(parent string, do func(dir string) error) error {
	parent, err := filepath.Abs(parent)
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp(parent, prefix)
	if err != nil {
		return err
	}
	return errors.Join(do(dir), os.RemoveAll(dir))
}

// WithLog calls do with an address for a new embedded log below parent, and removes the log.
func WithLog(parent string, partitions int, do func(address string) error) error {
	return WithFolder(parent, func(dir string) error {
		return do((&url.URL{Scheme: embedded.Scheme.Name, Path: dir, RawQuery: fmt.Sprintf("partitions=%d", partitions)}).String())
	})
}
