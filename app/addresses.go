package app

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/url"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/waltz-log/waltz/applier/mysql"
	"github.com/waltz-log/waltz/applier/postgres"
	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/internal/base/usage"
	"github.com/waltz-log/waltz/internal/rpc/secure"
	"github.com/waltz-log/waltz/internal/schemes"
	"github.com/waltz-log/waltz/internal/servicestate/keytable"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/pglog"
	"github.com/waltz-log/waltz/waltz"
)

// errNoAddress keeps an instance that lacks a variable from making decisions on a log of its own.
var errNoAddress = errors.New("an address is missing")

// sharedFolder returns the options of a log in a folder that commands and further instances can reach.
func sharedFolder() embedded.Options { return embedded.Options{Sharing: embedded.Shared} }

// complete adds the missing addresses and the schemes to the options of a service.
func complete(o service.Options, getenv func(string) string, inFolder embedded.Options, inDatabase pglog.Options) (_ service.Options, err error) {
	o.Logger = cmp.Or(o.Logger, slog.Default())
	o.Log = cmp.Or(o.Log, setting(getenv, "log"))
	if address := setting(getenv, "db"); o.Database == nil && address != "" {
		o.Database, err = databaseAt(address)
		if err != nil {
			return o, usage.Errorf("%s: %w", variable("db"), err)
		}
	}
	o.Site = cmp.Or(o.Site, setting(getenv, "site"))
	o.KeysSecret = cmp.Or(o.KeysSecret, setting(getenv, "keys-secret"))
	o.KeysEraseOld = cmp.Or(o.KeysEraseOld, setting(getenv, "keys-erase-old"))
	if address := setting(getenv, "keys-db"); o.KeysDatabase == nil && address != "" {
		if o.KeysDatabase, err = databaseAt(address); err != nil {
			return o, usage.Errorf("%s: %w", variable("keys-db"), err)
		}
	}
	if err := checkAddresses(o); err != nil {
		return o, err
	}
	if d := o.KeysDatabase; d != nil {
		inFolder.Keys.Places = append(inFolder.Keys.Places, func() (keytable.Table, error) {
			db, dialect, err := service.OpenDB(d)
			return keytable.Table{DB: db, Dialect: sqldialect.Of(dialect)}, err
		})
	}
	o.Log = withTLS(o.Log, getenv)
	builtIn, err := schemes.For(o.Log, waltz.TLS{}, inFolder, inDatabase, cmp.Or(inFolder.Logger, o.Logger))
	o.Schemes = slices.Concat(builtIn, o.Schemes) // the last scheme with a name counts
	return o, err
}

func checkAddresses(o service.Options) error {
	var missing []string
	if o.Log == "" {
		missing = append(missing, "WALTZ_LOG to the log (postgres://…, zk://…, waltz://… or file:///…)")
	}
	if o.Database == nil {
		missing = append(missing, "WALTZ_DB to the database (postgres://…, mysql://… or sqlite://…)")
	}
	if len(missing) > 0 {
		return usage.Errorf("%w: set %s", errNoAddress, strings.Join(missing, ", and "))
	}
	return nil
}

func databaseAt(address string) (service.Database, error) {
	switch {
	case sqlite.IsURL(address):
		return sqlite.At(address), nil
	case postgres.IsURL(address):
		return postgres.At(address), nil
	case mysql.IsURL(address):
		return mysql.At(address), nil
	}
	return nil, sqldb.ErrScheme
}

// folderAddress returns the address of the log in a folder with an absolute path.
func folderAddress(dir string) string {
	address := url.URL{Scheme: embedded.Scheme.Name, Path: path.Join("/", filepath.ToSlash(dir))} // on Windows, dir begins with a drive
	return address.String()
}

// isRemote reports whether an address has one of Waltz's schemes for logs in other processes.
func isRemote(address string) bool {
	scheme, _, _ := strings.Cut(address, ":")
	return slices.Contains([]string{"waltz", "zk", "zks"}, strings.ToLower(scheme))
}

// withTLS adds the TLS files of the environment to an address that names none.
func withTLS(address string, getenv func(string) string) string {
	named, _, _ := secure.FromAddress(address) // waltz.Dial reports the error
	if named != (waltz.TLS{}) || !isRemote(address) && !postgres.IsURL(address) {
		return address
	}
	for _, name := range secure.Names {
		file := setting(getenv, name)
		if file == "" {
			continue
		}
		separator := "?"
		if strings.Contains(address, "?") {
			separator = "&"
		}
		address += separator + name + "=" + url.QueryEscape(file)
	}
	return address
}

// reachLog returns an error unless a remote log answers in time. A start has no time limit of its own, because it
// may have to build an index.
func reachLog(ctx context.Context, o service.Options, timeout time.Duration) error {
	if !isRemote(o.Log) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	log, err := waltz.Dial(ctx, o.Log, waltz.Options{Schemes: o.Schemes, Logger: o.Logger})
	if err != nil {
		return fmt.Errorf("%w; check WALTZ_LOG, and that the servers of the log are running", err)
	}
	return log.Close()
}
