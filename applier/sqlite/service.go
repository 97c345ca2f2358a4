package sqlite

import (
	"context"
	"database/sql"
	"os"
	"path/filepath"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/migrations"
)

// At returns the database in a file, for package service. file is a path or an address:
// see [Path]. Its folder is created if there is none.
func At(file string) service.Database {
	return service.Driver[Tx, Snapshot]{
		Address: file, Dialect: migrations.SQLite,
		OpenDB: func(file string) (*sql.DB, error) {
			if err := createFolder(file); err != nil {
				return nil, err
			}
			return OpenDB(file)
		},
		OpenView: func(ctx context.Context, log applier.Log, file string, o applier.Options, handlers ...Handler) (*View, error) {
			if err := createFolder(file); err != nil {
				return nil, err
			}
			return OpenLog(ctx, log, file, o, handlers...)
		},
		Write: service.Standard[Tx], Read: service.Standard[Snapshot],
		Beside: func(_ context.Context, suffix string) (service.Database, string, error) {
			path, err := Path(file)
			path = viewstate.WithSuffix(sqldialect.SQLite, path, suffix)
			return At(path), "the file " + path, err
		},
	}.Database()
}

func createFolder(file string) error {
	path, err := Path(file)
	if err != nil {
		return err
	}
	return os.MkdirAll(filepath.Dir(path), 0o755)
}
