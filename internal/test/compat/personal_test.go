//go:build compat

package compat

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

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
		const destroyed = "SELECT count(*) FROM waltz_personal_keys WHERE content = 'erased'"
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
