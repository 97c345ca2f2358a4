// Package schemes knows every form of a log's address. It links them all, so it is only for whole programs:
// the command waltz, and package app.
package schemes

import (
	"log/slog"
	"os"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/internal/archive/objectstore/s3"
	"github.com/waltz-log/waltz/internal/rpc/secure"
	"github.com/waltz-log/waltz/internal/sql/pgaddress"
	"github.com/waltz-log/waltz/metadata/zk"
	"github.com/waltz-log/waltz/pglog"
	"github.com/waltz-log/waltz/waltz"
)

// ZKUser returns the user for ZooKeeper addresses that have none, from user:password in WALTZ_ZK_AUTH.
// A command line is no place for a password: other users of the machine can read it.
func ZKUser() (user, password string) {
	user, password, _ = strings.Cut(os.Getenv("WALTZ_ZK_AUTH"), ":")
	return user, password
}

// ExistingFolder returns the options with which a command opens the folder of another program's log.
func ExistingFolder() embedded.Options {
	return embedded.Options{
		Mode:       embedded.OpenExisting, // a mistyped address must not create a log
		PruneAfter: -1,                    // that is left to the program that usually has the log
		Sharing:    embedded.Guest,
	}
}

// For returns the schemes with which to dial an address. ZooKeeper and a log in PostgreSQL get the
// TLS files of the address, or else files. Such a log has the hold and the keys of inFolder.
func For(address string, files waltz.TLS, inFolder embedded.Options, inDatabase pglog.Options, logger *slog.Logger) ([]waltz.Scheme, error) {
	named, _, err := secure.FromAddress(address) // waltz.Dial reports the error
	if err == nil && named != (waltz.TLS{}) {
		files = named
	}
	identity, err := secure.Load(files, logger)
	if err != nil {
		return nil, err
	}
	plain := zk.Options{Logger: logger}
	plain.User, plain.Password = ZKUser()
	encrypted := plain
	encrypted.TLS = identity.ClientConfig
	inFolder.Logger = logger
	inFolder.Server.OpenArchive = s3.Open
	inFolder.Keys.Places = slices.Concat(inFolder.Keys.Places, KeysPlaces(KeysAddresses("")))

	inDatabase.Keys = inFolder.Keys
	inDatabase.TLS = files
	inDatabase.Logger = logger
	inDatabase.Server.OpenArchive = s3.Open
	inDatabase.Server.Hold = inFolder.Hold
	if pgaddress.LogSchema(address) != pgaddress.LogSchema("") { // all programs of a database share the default log
		inDatabase.NewRetention = inFolder.NewRetention
	}
	return []waltz.Scheme{embedded.NewScheme(inFolder), pglog.NewScheme(inDatabase), zk.NewScheme(plain), zk.NewScheme(encrypted)}, nil
}
