//go:build compat

package compat

import (
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// destroyed is the query for the number of keys that erasures have destroyed.
const destroyed = "SELECT count(*) FROM waltz_personal_keys WHERE content = 'erased'"

// newUsers returns a deployment of the wallet's users, on a new log.
func newUsers(t *testing.T, db, keysDB string) deployment {
	return newWallet(t, embeddedLog(t), db).with("WALLET_USERS=true", "WALTZ_KEYS_DB="+keysDB, masterSecrets("1"))
}

// masterSecrets returns the variable with one secret for each digit.
func masterSecrets(digits ...string) string {
	var secrets []string
	for _, digit := range digits {
		secrets = append(secrets, strings.Repeat(digit, 64))
	}
	return "WALTZ_KEYS_SECRET=" + strings.Join(secrets, ",")
}

// Each release opens what the other has sealed, finds its tokens, and obeys its erasures. The rollback
// comes after the checkout has wrapped all keys with another master secret.
func TestSealedValuesAndErasures(t *testing.T) {
	eachDatabase(t, checkSealedValues, func(t *testing.T, old, now *release, newDB func() string) {
		keysDB := newDB()
		wallet := newUsers(t, newDB(), keysDB)

		i := wallet.serve(old)
		i.register("ann", "bob", "cy")
		i.erase("bob")
		awaitRows(t, i.daemon, keysDB, destroyed, "1")
		i.interrupt()

		i = wallet.serve(now)
		i.requireReadable("ann", "cy")
		i.requireErased("bob")
		i.register("ann", "dee", "eve") // the first is a repeated request
		i.erase("cy")
		awaitRows(t, i.daemon, keysDB, destroyed, "2")
		i.interrupt()
		wallet.with(masterSecrets("2", "1")).command(now, 0, "migrate")

		i = wallet.with(masterSecrets("2")).serve(old)
		i.register("dee")
		i.erase("eve")
		i.requireReadable("ann", "dee")
		i.requireErased("bob", "cy", "eve")
		awaitRows(t, i.daemon, keysDB, destroyed, "3")
	})
}

// The release's instance lacks the new secret, so the checkout's migrate leaves the old one in place. The
// instance objects, or is too old to say which secrets it has.
func TestBothReleasesSealAndEraseSideBySide(t *testing.T) {
	eachBaseline(t, checkSealedValues, func(t *testing.T, old, now *release) {
		db := servers.PostgreSQL(t).NewDatabase(t)
		wallet := newUsers(t, db, db).with("WALTZ_LOG=" + db)
		earlier := wallet.serve(old)
		earlier.register("ann", "bob")

		wallet = wallet.with(masterSecrets("2", "1"))
		wallet.command(now, 0, "migrate")
		later := wallet.serve(now)
		later.register("cy", "dee")
		later.erase("bob")
		earlier.erase("cy")

		for _, i := range []*instance{earlier, later} {
			i.requireReadable("ann", "dee")
			i.requireErased("bob", "cy")
		}
	})
}

// The last release without keys in backups continues, verifies and restores a backup that has them.
func TestKeysInABackupSurviveARollback(t *testing.T) {
	t.Parallel()
	old, now := find(t, sixthRelease), find(t, checkout)
	newDB := func() string { return "sqlite://" + filepath.Join(t.TempDir(), "test.db") }
	log := embeddedLog(t)
	keysDB := newDB()
	backup := t.TempDir()
	i := newUsers(t, newDB(), keysDB).with("WALTZ_LOG=" + log).serve(old)
	i.register("ann", "bob")
	run(t, now.waltz(t), "backup", "run", "--log", log, "--to", backup, "--keys-db", keysDB)

	i.erase("bob")
	run(t, old.waltz(t), "backup", "run", "--log", log, "--to", backup)
	run(t, old.waltz(t), "backup", "verify", "--from", backup)
	restored := filepath.Join(t.TempDir(), "log")
	run(t, old.waltz(t), "restore", "--from", backup, "--dir", restored)
	keysDB = newDB()
	run(t, now.waltz(t), "restore", "--from", backup, "--keys-db", keysDB)

	i = newUsers(t, newDB(), keysDB).with("WALTZ_LOG=file://" + restored).serve(old)
	i.requireReadable("ann")
	i.requireErased("bob")
}

// One release backs up the keys. The other restores them and continues the backup, which the first then restores.
func TestKeysInABackup(t *testing.T) {
	eachDirection(t, checkKeysInABackup, func(t *testing.T, first, second *release) {
		log := embeddedLog(t)
		keysDB := newSQLite(t)
		backup := t.TempDir()
		production := newUsers(t, newSQLite(t), keysDB).with("WALTZ_LOG=" + log).serve(first)
		backUp := func(r *release, erased string) {
			t.Helper()
			awaitRows(t, production.daemon, keysDB, destroyed, erased)
			run(t, r.waltz(t), "backup", "run", "--log", log, "--to", backup, "--keys-db", keysDB)
		}
		restore := func(r *release, erased string) *instance {
			t.Helper()
			dir := filepath.Join(t.TempDir(), "log")
			loaded := newSQLite(t)
			run(t, r.waltz(t), "backup", "verify", "--from", backup)
			run(t, r.waltz(t), "restore", "--from", backup, "--dir", dir, "--keys-db", loaded)

			// An instance would repeat the log's erasures, and so hide a key that the backup has kept.
			require.Equal(t, []string{erased}, selectRows(t, loaded, destroyed))
			return newUsers(t, newSQLite(t), loaded).with("WALTZ_LOG=file://" + dir).serve(r)
		}

		production.register("ann", "bob", "cy")
		production.erase("bob")
		backUp(first, "1")

		restored := restore(second, "1")
		restored.requireReadable("ann", "cy")
		restored.requireErased("bob")

		production.register("dee")
		production.erase("cy")
		backUp(second, "2")

		restored = restore(first, "2")
		restored.requireReadable("ann", "dee")
		restored.requireErased("bob", "cy")
	})
}

// One release records which log owns a table of keys. The other destroys keys there for that log, and for no
// other. Each kind of database has its own way to tell a table from its copies.
func TestOwnersOfATableOfKeys(t *testing.T) {
	eachDirection(t, checkKeyOwners, func(t *testing.T, first, second *release) {
		onDatabases(t, func(t *testing.T, newDB func() string) {
			const locations = "SELECT name FROM waltz_personal_keys WHERE name LIKE 'owner.%'"
			keysDB := newDB()
			production := newUsers(t, newSQLite(t), keysDB)
			i := production.serve(first)
			i.register("ann", "bob")
			i.requireReadable("ann") // an instance claims the table before it opens a value
			i.interrupt()
			recorded := selectRows(t, keysDB, locations)
			require.NotEmpty(t, recorded)

			staging := newUsers(t, newSQLite(t), keysDB).serve(second)
			staging.register("ann")
			staging.erase("ann")
			staging.requireErased("ann")
			staging.interrupt()
			require.Equal(t, []string{"0"}, selectRows(t, keysDB, destroyed), "another log has destroyed a key")

			i = production.serve(second)
			i.erase("bob")
			awaitRows(t, i.daemon, keysDB, destroyed, "1")
			i.requireReadable("ann")
			require.Equal(t, recorded, selectRows(t, keysDB, locations), "both releases name the table's location alike")
		})
	})
}

// The commands for keys of personal data show the fields that they had in a release.
func TestOutputForKeys(t *testing.T) {
	eachBaseline(t, checkOutput, func(t *testing.T, old, now *release) {
		show := func(r *release) []string {
			log := embeddedLog(t)
			keysDB := newSQLite(t)
			backup := t.TempDir()
			wallet := newUsers(t, newSQLite(t), keysDB).with("WALTZ_LOG=" + log)
			i := wallet.serve(r)
			i.register("ann")
			i.interrupt()

			s := &session{t: t, r: r}
			s.show("backup run", "--log", log, "--to", backup, "--keys-db", keysDB)
			s.show("backup verify", "--from", backup)
			s.note("keys adopt prints ", decode[any](t, wallet.command(r, 0, "keys", "adopt")))

			execute(t, keysDB, "DELETE FROM waltz_personal_keys WHERE name LIKE 'person.%'")
			s.note("keys missing prints ", decode[any](t, wallet.command(r, 1, "keys", "missing")))
			s.show("restore", "--from", backup, "--keys-db", keysDB)
			return s.shown
		}
		requireNoBreaks(t, old, "keys", without(show(old), show(now)))
	})
}

// register signs users up. The ID is also the idempotency key.
func (i *instance) register(ids ...string) {
	i.t.Helper()
	for _, id := range ids {
		i.post(http.StatusCreated, "/users", id, fmt.Sprintf(`{"ID":%q,"Email":"%[1]s@example.com"}`, id))
	}
}

func (i *instance) erase(id string) {
	i.t.Helper()
	i.post(http.StatusNoContent, "/erasures", "", fmt.Sprintf(`{"ID":%q}`, id))
}

func (i *instance) requireReadable(ids ...string) {
	i.t.Helper()
	for _, id := range ids {
		email := id + "@example.com"
		require.Equal(i.t, email, decode[string](i.t, i.get("/users/"+email)))
	}
}

func (i *instance) requireErased(ids ...string) {
	i.t.Helper()
	for _, id := range ids {
		newCaller(i.t, "http://"+i.address).send("410 GET /users/" + id + "@example.com")
	}
}
