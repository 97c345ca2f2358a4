package compat

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"
)

const (
	oneCent = `{"Amount":1}`
	balance = "SELECT balance FROM accounts"
)

// services is the result of waltz service list.
type services struct {
	Builds []struct {
		Service, ID string
		Databases   []struct{ ID, Site string }
	}
	Differences []struct{ Column, At string }
	Comparisons []struct{ Last string }
}

func (f *fixture) listServices(log string) services {
	f.t.Helper()
	listed := decode[services](f.t, f.waltz("service", "list", "--log", log, "--output", "json"))
	require.NotEmpty(f.t, listed.Builds)
	return listed
}

func newWallet(f *fixture, name, db string) deployment {
	return deploy(f.t, "wallet", f.log, db).with("SERVICE=" + name)
}

// copies are the services wallet and cards, which share a table. The wallet's database is in the site a.
type copies struct {
	*fixture
	wallet, cards     deployment
	walletDB, cardsDB string
}

func newCopies(f *fixture) copies {
	f.serveLog()
	c := copies{fixture: f, walletDB: f.database("wallet"), cardsDB: f.database("cards")}
	c.wallet = newWallet(f, "wallet", c.walletDB).with("WALTZ_SITE=a")
	c.cards = newWallet(f, "cards", c.cardsDB)
	return c
}

// introduce starts each service once, because an instance hashes from its start only if it knows the other service.
func (c copies) introduce() {
	c.cards.serve(c.runs).stop(c.t)
	c.wallet.serve(c.runs).stop(c.t)
}

// deposit commits a transaction, and waits for the balances. The instances publish their digests when they stop.
func (c copies) deposit(inWallet, inCards string) {
	c.t.Helper()
	wallet := c.wallet.serve(c.runs)
	cards := c.cards.serve(c.runs)

	wallet.post(http.StatusOK, "/deposits", "", oneCent)
	awaitRows(c.t, wallet.daemon, c.walletDB, balance, inWallet)
	awaitRows(c.t, cards.daemon, c.cardsDB, balance, inCards)

	wallet.stop(c.t)
	cards.stop(c.t)
}

// Two stopped services have published their declarations. Their copies differ, which digests have shown, if the
// release has those.
func writeDeclarations(f *fixture) {
	c := newCopies(f)
	c.introduce()
	execute(f.t, c.walletDB, "INSERT INTO accounts (id, balance) VALUES ('a1', 1)")
	execute(f.t, c.cardsDB, "INSERT INTO accounts (id, balance) VALUES ('a1', 5)")
	c.deposit("2", "6")

	listed := f.listServices(f.log)
	require.Len(f.t, listed.Differences, 1)
	f.note("services", listed)
}

func openDeclarations(f *fixture) {
	c := newCopies(f)
	stored := noted[services](f, "services")
	require.Equal(f.t, stored.Builds, f.listServices(f.log).Builds)
	if f.writer.since("0.7.0") {
		plan, err := newWallet(f, "wallet", newDatabase(f.t, "sqlite")).try(f.runs, "plan")
		require.Error(f.t, err)
		require.Contains(f.t, plan, "set WALTZ_SITE")
	}

	// The wallet commits what the stopped service can apply, and a new kind only once that service declares it, too.
	wallet := c.wallet.with("REFUNDS=1").serve(f.runs)
	wallet.post(http.StatusOK, "/deposits", "", `{"Amount":10}`)
	require.Contains(f.t, wallet.post(http.StatusServiceUnavailable, "/refunds", "", oneCent), "cards")

	cards := c.cards.with("REFUNDS=1").serve(f.runs)
	_, err := wallet.postUntilDone("/refunds", "refund", oneCent)
	require.NoError(f.t, err)
	awaitRows(f.t, cards.daemon, c.cardsDB, balance, "15")
	require.Subset(f.t, f.listServices(f.log).Differences, stored.Differences)
}

// Both transactions usually lie in one window, which each stop publishes.
func TestCopiesThatWereEqualDifferAfterARestart(t *testing.T) {
	t.Parallel()
	c := newCopies(newFixture(t, "sqlite", checkout))
	c.introduce()

	c.deposit("1", "1")
	equal := c.listServices(c.log)
	require.Empty(t, equal.Differences)
	require.Len(t, equal.Comparisons, 1)
	require.NotEmpty(t, equal.Comparisons[0].Last, "no window was compared")

	execute(t, c.cardsDB, "UPDATE accounts SET balance = 5")
	c.deposit("2", "6")
	found := c.listServices(c.log).Differences
	require.Len(t, found, 1)
	require.Equal(t, "accounts.balance", found[0].Column)

	c.wallet.serve(checkout).stop(t)
	require.Equal(t, found, c.listServices(c.log).Differences)
}
