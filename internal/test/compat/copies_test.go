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

// copies are the services wallet and cards, which share a table on a new log.
//
// A test with an earlier release gives them only one transaction. If such a release is interrupted while it publishes
// a window, it publishes the window again, and later transactions of that window are then not compared.
type copies struct {
	t                 *testing.T
	log               string
	wallet, cards     deployment
	walletDB, cardsDB string
	first, second     *release // of wallet, and of cards
}

func newCopies(t *testing.T, first, second *release) copies {
	t.Helper()
	c := copies{t: t, walletDB: newSQLite(t), cardsDB: newSQLite(t), first: first, second: second}
	_, c.log = startLog(t, first, t.TempDir())
	c.wallet = newWallet(t, c.log, c.walletDB).with("WALLET_REFUNDS=true")
	c.cards = c.wallet.with("WALTZ_DB="+c.cardsDB, "WALLET_SERVICE=cards")

	// An instance hashes from its start only if the other service is known by then.
	c.cards.serve(second).interrupt()
	c.wallet.serve(first).interrupt()
	return c
}

// apply commits a transaction, and waits for the balances. The instances publish when they stop, so it need not
// wait for the end of a window.
func (c copies) apply(path, inWallet, inCards string) {
	c.t.Helper()
	wallet := c.wallet.serve(c.first)
	cards := c.cards.serve(c.second)

	wallet.post(http.StatusOK, path, "", oneCent)
	awaitRows(c.t, wallet.daemon, c.walletDB, "SELECT balance FROM accounts", inWallet)
	awaitRows(c.t, cards.daemon, c.cardsDB, "SELECT balance FROM accounts", inCards)

	wallet.interrupt()
	cards.interrupt()
}

func TestDigestsOfEqualCopies(t *testing.T) {
	eachDirection(t, checkDigests, func(t *testing.T, first, second *release) {
		c := newCopies(t, first, second)

		c.apply("/deposits", "1", "1")

		equal := listServices(t, first, c.log)
		require.Empty(t, equal.Differences)
		require.Len(t, equal.Comparisons, 1)
		require.NotEmpty(t, equal.Comparisons[0].Last, "no window was compared")
	})
}

// The second release records a difference, and the first keeps it.
func TestDigestsOfDifferentCopies(t *testing.T) {
	eachDirection(t, checkDigests, func(t *testing.T, first, second *release) {
		c := newCopies(t, first, second)
		execute(t, c.walletDB, "INSERT INTO accounts (id, balance) VALUES ('a1', 1)")
		execute(t, c.cardsDB, "INSERT INTO accounts (id, balance) VALUES ('a1', 5)")

		c.apply("/refunds", "0", "4")

		found := listServices(t, second, c.log).Differences
		require.Len(t, found, 1)
		require.Equal(t, "accounts.balance", found[0].Column)

		c.wallet.serve(first).interrupt()
		require.Equal(t, found, listServices(t, first, c.log).Differences)
	})
}

// Both transactions usually lie in one window, which each stop publishes.
func TestCopiesThatWereEqualDifferAfterARestart(t *testing.T) {
	t.Parallel()
	now := find(t, checkout)
	c := newCopies(t, now, now)

	c.apply("/deposits", "1", "1")
	equal := listServices(t, now, c.log)
	require.Empty(t, equal.Differences)
	require.Len(t, equal.Comparisons, 1)
	require.NotEmpty(t, equal.Comparisons[0].Last, "no window was compared")

	execute(t, c.cardsDB, "UPDATE accounts SET balance = 5")
	c.apply("/refunds", "0", "4")
	found := listServices(t, now, c.log).Differences
	require.Len(t, found, 1)
	require.Equal(t, "accounts.balance", found[0].Column)

	c.wallet.serve(now).interrupt()
	require.Equal(t, found, listServices(t, now, c.log).Differences)
}
