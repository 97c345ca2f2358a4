//go:build compat

package compat

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"
)

// databasesInUse returns the databases that a release lists, each once.
func databasesInUse(t *testing.T, r *release, log string) []string {
	t.Helper()
	var all []string
	for _, b := range listServices(t, r, log).Builds {
		for _, d := range b.Databases {
			all = append(all, d.Site+" "+d.ID)
		}
	}
	return without(all, nil)
}

// One release gives a database its identity and its site. The other keeps unnamed databases out, waits for
// that database before it uses a new kind, and keeps the identity when it serves there itself.
func TestSites(t *testing.T) {
	eachDirection(t, checkSites, func(t *testing.T, first, second *release) {
		_, log := startLog(t, first, t.TempDir())
		a := newWallet(t, log, newSQLite(t))
		b := newWallet(t, log, newSQLite(t)).with("WALTZ_SITE=b", "WALLET_REFUNDS=true")
		inA := a.with("WALTZ_SITE=a").serve(first)
		inA.post(http.StatusOK, "/deposits", "", oneCent)

		require.Contains(t, newWallet(t, log, newSQLite(t)).command(second, 1, "plan"), "set WALTZ_SITE")

		inB := b.serve(second)
		inB.post(http.StatusOK, "/deposits", "", oneCent)
		require.Regexp(t, `site \\"a\\".* lacks the kind`, inB.post(http.StatusServiceUnavailable, "/refunds", "", oneCent))
		databases := databasesInUse(t, first, log)
		require.Len(t, databases, 2)

		// Without the variable, the site can only come from the database.
		inA.interrupt()
		inA = a.with("WALLET_REFUNDS=true").serve(second)
		_, err := inB.postUntilDone("/refunds", "refund", oneCent)
		require.NoError(t, err)
		require.JSONEq(t, "1", inA.get("/accounts/a1"))
		require.Equal(t, databases, databasesInUse(t, second, log))
	})
}

// Services of two releases share a table. Their digests are equal until a row differs. The second release
// then records the difference, and the first keeps it.
func TestDigestsOfCopies(t *testing.T) {
	eachDirection(t, checkDigests, func(t *testing.T, first, second *release) {
		_, log := startLog(t, first, t.TempDir())
		walletDB := newSQLite(t)
		cardsDB := newSQLite(t)
		shared := newWallet(t, log, walletDB).with("WALLET_REFUNDS=true")
		cards := shared.with("WALTZ_DB="+cardsDB, "WALLET_SERVICE=cards")

		// An instance hashes from its start only if the other service is known by then. It publishes when it
		// stops, so the test need not wait for the end of a window.
		cards.serve(second).interrupt()
		applyInBoth := func(path, inWallet, inCards string) {
			t.Helper()
			one := shared.serve(first)
			other := cards.serve(second)
			one.post(http.StatusOK, path, "", oneCent)
			awaitRows(t, one.daemon, walletDB, "SELECT balance FROM accounts", inWallet)
			awaitRows(t, other.daemon, cardsDB, "SELECT balance FROM accounts", inCards)
			one.interrupt()
			other.interrupt()
		}

		applyInBoth("/deposits", "1", "1")
		equal := listServices(t, first, log)
		require.Empty(t, equal.Differences)
		require.Len(t, equal.Comparisons, 1)
		require.NotEmpty(t, equal.Comparisons[0].Last, "no window was compared")

		execute(t, cardsDB, "UPDATE accounts SET balance = 5")
		applyInBoth("/refunds", "0", "4")
		found := listServices(t, second, log).Differences
		require.Len(t, found, 1)
		require.Equal(t, "accounts.balance", found[0].Column)

		shared.serve(first).interrupt()
		require.Equal(t, found, listServices(t, first, log).Differences)
	})
}
