//go:build regions

package regions

import (
	"os/exec"
	"testing"
	"time"
)

// This is what make regions shows.
func TestTheLedgerSurvivesTheLossOfItsPrimarySite(t *testing.T) {
	w := newWorld(t, layout{trips: usualTrips, leader: "a", partitions: 4})
	b, views := w.startLedger()
	l := b.usualLoad()
	say("%d callers are transferring money, in both sites. Site a owns the log.", len(l.callers))
	l.awaitTransfers(30)

	say("Cutting off site a, after %d transfers. ZooKeeper's leader is in %s.", len(b.all()), w.awaitZooKeeper())
	pause := l.lose("a")
	say("Site b takes payments. Its slowest transfer has waited %.1f s.", pause.Seconds())
	w.awaitOwner("b", "degraded")

	say("Site b owns the log. Bringing site a back, after %d transfers.", len(b.all()))
	healedAt := time.Now()
	w.net.heal()
	w.awaitHealth()
	l.awaitTransfers(20)
	l.stop()
	say("Site a has caught up, and owns the log again. Transfers in b have waited at most %.1f s for that.", l.longestWait(healedAt, "a").Seconds())

	b.audit(views...)
	say("Losing the primary site paused payments for %.1f s. No acknowledged transfer was lost or doubled.", pause.Seconds())
}

func (w *world) startLedger() (*books, []view) {
	say("Starting the ledger in a and b, each on its own MariaDB, and a sink in b.")
	f := w.newFleet(nil, program(w.t, "./examples/ledger"), "serve")
	views := f.views(
		"SELECT type, COUNT(*) FROM entries WHERE kind IN ('TRANSFER', 'TRANSFER_OUT') GROUP BY type",
		"SELECT account_id, SUM(amount_minor) FROM postings GROUP BY account_id",
	)

	report := view{
		name:      "the sink in site b",
		address:   w.databases["b"].NewDatabase(w.t),
		transfers: "SELECT name, bookings FROM transfers",
		balances:  "SELECT account, balance_minor FROM balances",
	}
	sink := exec.Command(program(w.t, "./cmd/waltz"), "sink", "run", "testdata/audit.yaml")
	sink.Env = []string{"WALTZ_LOG=" + w.log, "REPORTS_DB=" + report.address}
	w.start("b", "sink", sink)

	return f.openAccounts(), append(views, report)
}
