package sqlite

import (
	"context"
	"database/sql"
	"errors"
	"net/url"
	"os"
	"path/filepath"

	sqlite3 "modernc.org/sqlite"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/internal/anydb"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/internal/text/fileurl"
	"github.com/waltz-log/waltz/migrations"
)

// At returns the database in a file, for package service. file is a path or an address:
// see [Path]. Its folder is created if there is none.
func At(file string) anydb.Database {
	return anydb.Driver[Tx, Snapshot]{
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
		Write: anydb.Standard[Tx],
		Read:  func(s Snapshot) anydb.SQL { return attaching{anydb.Standard(s), s.reader.session} },
		Beside: func(_ context.Context, suffix string) (anydb.Database, string, error) {
			path, err := Path(file)
			path = viewstate.WithSuffix(sqldialect.SQLite, path, suffix)
			return At(path), "the file " + path, err
		},
		Existing: func(context.Context) (map[int]*sql.DB, error) { return existing(file) },
	}.Database()
}

func createFolder(file string) error {
	path, err := Path(file)
	if err != nil {
		return err
	}
	return os.MkdirAll(filepath.Dir(path), 0o700)
}

// existing implements anydb.Driver.Existing. Its connections neither create a file nor change its journal mode.
func existing(file string) (map[int]*sql.DB, error) {
	path, err := Path(file)
	if err != nil {
		return nil, err
	}
	folder := filepath.Dir(path)
	paths := map[int]string{}
	if _, err := os.Stat(path); !errors.Is(err, os.ErrNotExist) {
		paths[1] = path
	}
	entries, _ := os.ReadDir(folder) // a folder that can't be listed may still have the first version
	for _, entry := range entries {
		if version, is := viewstate.LaterVersion(sqldialect.SQLite, filepath.Base(path), entry.Name()); is {
			paths[version] = filepath.Join(folder, entry.Name())
		}
	}
	// With mode=ro, SQLite would leave the files of its write-ahead log behind.
	settings := url.Values{"mode": {"rw"}, "_pragma": {"busy_timeout(5000)", fullSync, "temp_store(memory)"}, "_time_format": {"sqlite"}}
	pools := map[int]*sql.DB{}
	for version, path := range paths {
		c, err := sqlite3.NewConnector(fileurl.New("file", path, settings.Encode()))
		if err != nil {
			for _, db := range pools {
				err = errors.Join(err, db.Close())
			}
			return nil, err
		}
		pools[version] = sql.OpenDB(connector{c, path})
	}
	return pools, nil
}
