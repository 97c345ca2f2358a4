package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"

	"github.com/waltz-log/waltz/applier/sqlite"
	"github.com/waltz-log/waltz/cmd/waltz/internal/config"
	"github.com/waltz-log/waltz/internal/backup"
	"github.com/waltz-log/waltz/internal/backup/keys"
	"github.com/waltz-log/waltz/internal/schemes"
	"github.com/waltz-log/waltz/internal/text/safeurl"
)

// noKeys is the value of --keys-db that leaves the keys of personal data out.
const noKeys = "none"

// keysSourceFlag adds --keys-db to a command that writes a backup.
func keysSourceFlag(cmd *command, addresses *[]string) {
	cmd.Flags().StringArrayVar(addresses, "keys-db", nil, `database from which the backup copies the keys of personal data: sqlite://, postgres:// or mysql://; repeat the flag for each table of keys; "none" if you save them elsewhere (default: $WALTZ_KEYS_DB, and beside the log)`)
	config.IgnoreVariable(cmd.Flags(), "keys-db") // that database may be another log's, or be down
}

// keysSource reads the flag of [keysSourceFlag].
func keysSource(cmd *invocation, addresses []string, log string) (keys.Source, error) {
	switch {
	case !cmd.given("keys-db"):
		return keys.Source{Places: schemes.KeysPlaces(schemes.KeysAddresses(log))}, nil
	case slices.Equal(addresses, []string{noKeys}):
		return keys.Source{Elsewhere: true}, nil
	}
	return keys.Source{Places: schemes.KeysPlaces(addresses), Named: true}, checkKeysAddresses(addresses)
}

func checkKeysAddresses(addresses []string) error {
	// An unset variable in a script must not leave the keys out.
	if len(addresses) == 0 {
		return usagef("--keys-db is empty: want the address of a database, or %s", noKeys)
	}
	for _, address := range addresses {
		table, err := schemes.OpenKeys(address)
		if err != nil {
			return usagef("--keys-db: %w", err)
		}
		_ = table.DB.Close() // it has not connected
	}
	return nil
}

// restoreKeys loads the backup's keys for a new log, by default into WALTZ_KEYS_DB.
func (flags *restoreFlags) restoreKeys(ctx context.Context, cmd *invocation) error {
	if slices.Equal(flags.keysDBs, []string{noKeys}) {
		return nil
	}
	if cmd.given("keys-db") {
		_, err := flags.loadKeys(ctx, cmd, flags.keysDBs)
		return err
	}

	store, err := openDestination("from", flags.options.From)
	if err != nil {
		return err
	}
	outline, _ := backup.ReadOutline(ctx, store) // a damaged backup may have no head
	isAbandoned := outline.Heartbeat != nil && outline.Heartbeat.KeysElsewhere
	if !outline.HasKeys || isAbandoned { // abandoned keys lack the later people and erasures
		return nil
	}

	// A guess could make a copy of a table that has survived, and no erasure would reach that copy.
	const remedy = "name the services' database of keys with --keys-db ADDRESS, which for a program with --dir is sqlite:///DIR/keys/keys.db, " +
		"or give --keys-db none if their table has survived"
	address := schemes.KeysVariable()
	if address == "" {
		return usagef("the backup has keys of personal data, but WALTZ_KEYS_DB is not set: %s", remedy)
	}
	if _, err := flags.loadKeys(ctx, cmd, []string{address}); err != nil {
		return fmt.Errorf("load the keys of personal data into %s: %w; %s", safeurl.Show(address), err, remedy)
	}
	if !cmd.wantsJSON() {
		fmt.Fprintf(cmd.stderr, "The keys of personal data are in %s.\n", safeurl.Show(address))
	}
	return nil
}

// loadedKeys is what restore prints if it loads only keys.
type loadedKeys struct {
	Inserted int `json:"keys_inserted"` // of people, including those who were erased
}

// loadKeys loads the backup's keys of personal data into some values of --keys-db.
func (flags *restoreFlags) loadKeys(ctx context.Context, cmd *invocation, values []string) (out loadedKeys, _ error) {
	store, err := openDestination("from", flags.options.From)
	if err != nil {
		return out, err
	}
	if len(values) == 0 {
		return out, checkKeysAddresses(nil)
	}

	var targets []keys.Target
	for _, value := range values {
		parts := namedAddress.FindStringSubmatch(value)
		table, err := schemes.OpenKeys(parts[2])
		if err != nil {
			return out, usagef("--keys-db: %w", err)
		}
		defer table.DB.Close() // each write has committed by itself
		if file, err := sqlite.Path(table.Address); err == nil && sqlite.IsURL(table.Address) {
			_ = os.MkdirAll(filepath.Dir(file), 0o700) // the connection reports a missing folder
		}
		targets = append(targets, keys.Target{Table: table, Name: parts[1], IfLost: !cmd.given("keys-db")})
	}

	stop := progress(ctx, cmd.stderr, func() string { return "loading the keys of personal data" })
	loaded, err := keys.Load(ctx, store, targets)
	stop()
	for _, name := range loaded.Omitted {
		warnf(cmd, "the backup also has the table of keys of %[1]s: if that is lost, too, run waltz restore with only --from and --keys-db %[1]s=ADDRESS", name)
	}
	return loadedKeys{Inserted: loaded.Inserted}, err
}

// namedAddress splits NAME=ADDRESS, and matches a bare address with an empty name. A URL has a colon before any "=".
var namedAddress = regexp.MustCompile(`(?s)^(?:([^:=]+)=)?(.*)$`)
