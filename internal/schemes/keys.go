package schemes

import (
	"net/url"
	"os"
	"path"
	"strings"

	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/internal/backup/keys"
	"github.com/waltz-log/waltz/internal/servicestate/keytable"
	"github.com/waltz-log/waltz/internal/sql/pgaddress"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/internal/text/fileurl"
)

// KeysVariable returns the database that WALTZ_KEYS_DB names, or "".
func KeysVariable() string { return strings.TrimSpace(os.Getenv("WALTZ_KEYS_DB")) }

// KeysAddresses returns the databases in which the keys of a log's personal data usually are, the likeliest first.
func KeysAddresses(log string) (all []string) {
	if address := KeysVariable(); address != "" {
		all = append(all, address)
	}
	if pgaddress.IsURL(log) {
		return append(all, log)
	}

	// Package app has the log and the keys side by side in its folder.
	if u, err := url.Parse(fileurl.Standard(log)); err == nil && u.Scheme == "file" && path.Base(u.Path) == "log" {
		file := url.URL{Scheme: "sqlite", Path: path.Join(u.Path, "../keys/keys.db")}
		all = append(all, file.String())
	}
	return all
}

// KeysPlaces returns the places from which a backup copies keys. They create no SQLite file.
func KeysPlaces(addresses []string) (all []keys.Place) {
	for _, address := range addresses {
		all = append(all, func() (keytable.Table, error) {
			if file, err := sqlite.Path(address); err == nil && sqlite.IsURL(address) {
				if _, err := os.Stat(file); err != nil {
					return keytable.Table{}, err
				}
			}
			return OpenKeys(address)
		})
	}
	return all
}

// OpenKeys returns the table of keys in a database. It does not connect yet.
func OpenKeys(address string) (keytable.Table, error) {
	dialect, _ := sqldb.DialectOf(address) // Share returns the same error
	db, err := sqldb.Share(address)
	return keytable.Table{DB: db, Dialect: sqldialect.Of(dialect), Address: address}, err
}
