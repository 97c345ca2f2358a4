package compat

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// destroyed is the query for the number of keys that erasures have destroyed.
const destroyed = "SELECT count(*) FROM waltz_personal_keys WHERE content = 'erased'"

// newUsers returns the application users, with its tables and its keys in one database.
func newUsers(t *testing.T, log, db string) deployment {
	return deploy(t, "users", log, db).with("WALTZ_KEYS_DB="+db, masterSecrets("1"))
}

// masterSecrets returns the variable with one secret for each digit.
func masterSecrets(digits ...string) string {
	var secrets []string
	for _, digit := range digits {
		secrets = append(secrets, strings.Repeat(digit, 64))
	}
	return "WALTZ_KEYS_SECRET=" + strings.Join(secrets, ",")
}

// A service has sealed the addresses of three users, and has erased one. If its release can, it has backed up the keys.
func writePersonal(f *fixture) {
	f.serveLog()
	db := f.database("tables")
	users := newUsers(f.t, f.log, db).serve(f.runs)
	users.register("ann", "bob", "cy")
	users.erase("bob")
	awaitRows(f.t, users.daemon, db, destroyed, "1")
	users.stop(f.t)

	f.waltz("backup", "run", "--log", f.log, "--to", f.path("backup"), "--keys-db", db)
}

func openPersonal(f *fixture) {
	f.serveLog()
	db := f.database("tables")
	deployed := newUsers(f.t, f.log, db)
	users := deployed.serve(f.runs)
	users.requireReadable("ann", "cy")
	users.requireErased("bob")
	users.register("ann", "dee") // the first is a repeated request
	users.erase("cy")
	awaitRows(f.t, users.daemon, db, destroyed, "2")
	users.stop(f.t)

	// All keys are wrapped with another master secret.
	deployed.with(masterSecrets("2", "1")).run(f.runs, "migrate")
	users = deployed.with(masterSecrets("2")).serve(f.runs)
	users.requireReadable("ann", "dee")
	users.requireErased("bob", "cy")

	if f.writer.since("0.7.0") {
		loaded := newDatabase(f.t, "sqlite")
		restored := f.restore(f.path("backup"), "--keys-db", loaded)

		// An instance would repeat the log's erasures, and so hide a key that the backup has kept.
		requireRows(f.t, loaded, destroyed, "1")
		users = newUsers(f.t, restored, loaded).serve(f.runs)
		users.requireReadable("ann", "cy")
		users.requireErased("bob")
	}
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
		i.send(http.StatusGone, "GET", "/users/"+id+"@example.com", "", "")
	}
}
