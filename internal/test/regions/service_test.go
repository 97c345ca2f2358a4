//go:build regions

package regions

import (
	"fmt"
	"net/http/httptest"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestAServiceSurvivesADeployAndTheLossOfASite(t *testing.T) {
	const early, late = accounts + 1, accounts + 2 // accounts from before and after the failover of the keys
	b := startBank(t)

	b.deploy(1)
	b.rollBack(0)
	b.loseDatabase()

	say("Cutting off site a, and promoting the standby of the keys in b.")
	b.openAccount("a", early, 0)
	b.net.cut("a")
	b.keys.failOver()
	b.awaitTransfers(10)
	b.receipts.next(t, "b")
	b.requireHolder("b", early, fmt.Sprint("holder ", early))
	b.openAccount("b", late, 0)
	b.keys.awaitKeys(accounts + 2)

	say("Killing and restarting the instance in b, and erasing a person there.")
	b.in("b").Kill()
	b.admit(b.launch("b"))
	b.erase("b", early)
	b.keys.awaitKeys(accounts + 1)

	say("Bringing site a back, and erasing a person there.")
	b.net.heal()
	b.awaitHealth()
	b.awaitTransfers(10)
	b.requireHolder("a", early, "erased")
	b.requireHolder("a", late, fmt.Sprint("holder ", late))
	b.erase("a", late)
	b.requireHolder("b", late, "erased")
	b.keys.awaitKeys(accounts)

	b.finish()
}

// bank is the service in the folder bank, under load.
type bank struct {
	*load
	keys     *keys
	receipts *receipts
}

func startBank(t *testing.T) *bank {
	executable := program(t, "./internal/test/regions/bank")
	w := newWorld(t, layout{trips: usualTrips, leader: "a", partitions: 1})

	say("Starting a service in a and b, each on its own MariaDB, with its keys in PostgreSQL.")
	b := &bank{keys: w.startKeys(), receipts: new(receipts)}
	provider := httptest.NewServer(b.receipts)
	t.Cleanup(provider.Close)
	env := []string{"BANK_RECEIPTS=" + provider.URL, "WALTZ_KEYS_DB=" + b.keys.url, "WALTZ_KEYS_SECRET=" + strings.Repeat("5a", 32)}

	b.load = w.newFleet(env, executable).openAccounts().usualLoad()
	b.awaitTransfers(10)
	return b
}

// deploy raises the Fence region by region. The old release must serve until both have the new one.
func (b *bank) deploy(fence int) {
	say("Deploying Fence %d in site b.", fence)
	old := []instance{b.in("a"), b.in("b")}
	b.env = append(b.env, fmt.Sprint("BANK_FENCE=", fence))
	first := b.launch("b")
	await(b.t, "the new release to wait for site a", func() error {
		reason, err := b.call(session, first, "GET /readyz", "", "")
		require.Error(b.t, err, "the new release has taken over without site a")
		return unless(strings.Contains(string(reason), "the takeover waits"), "%v", err)
	})
	b.awaitTransfers(10)

	say("It waits for site a. Deploying there.")
	b.admit(b.launch("a"))
	b.admit(first)
	for _, i := range old {
		require.NoError(b.t, i.Stop(session, syscall.SIGINT))
	}
	b.awaitTransfers(10)
}

// rollBack readmits an earlier Fence by the steps of the manual.
func (b *bank) rollBack(fence int) {
	b.env = append(b.env, fmt.Sprint("BANK_FENCE=", fence))
	for _, site := range activeSites {
		say("Rolling back to Fence %d in site %s.", fence, site)
		faulty := b.in(site)
		_, err := b.waltz(site, "service", "fence", "bank", "--to", fmt.Sprint(fence), "--log", b.log, "--db", b.tables[site])
		require.NoError(b.t, err)

		b.admit(b.launch(site))
		require.NoError(b.t, faulty.Stop(session, syscall.SIGINT))
	}
	b.awaitTransfers(10)
}

// loseDatabase kills the database of the site that runs the effects, until the other site runs
// them. It returns how long that took.
func (b *bank) loseDatabase() time.Duration {
	site := b.receipts.next(b.t, activeSites...).site
	say("Killing MariaDB in site %s, which runs the effects.", site)
	killedAt := time.Now()
	require.NoError(b.t, b.databases[site].Kill())

	resumed := b.receipts.next(b.t, without(activeSites, site)...)
	pause := resumed.at.Sub(killedAt)
	say("Site %s runs them after %.1f s. Starting MariaDB again.", resumed.site, pause.Seconds())

	require.NoError(b.t, b.databases[site].Start())
	b.awaitTransfers(10)
	return pause
}

func (b *bank) erase(site string, account int) {
	b.ask(site, "POST /v1/erasures", fmt.Sprintf(`{"ID":"%d"}`, account))
}

func (b *bank) requireHolder(site string, account int, want string) {
	b.t.Helper()
	got := b.ask(site, fmt.Sprint("GET /v1/holders/", account), "")
	require.JSONEq(b.t, fmt.Sprintf("%q", want), string(got))
}

func (b *bank) finish() {
	b.stop()
	b.audit(b.views("SELECT name, COUNT(*) FROM transfers GROUP BY name", "SELECT id, balance FROM accounts")...)
	b.receipts.check(b.t, b.all())
}
