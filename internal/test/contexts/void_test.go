package contexts

import (
	"fmt"
	"slices"
	"strings"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/postgres"
	"github.com/waltz-log/waltz/internal/text/runbook"
)

// The stories of this file void no credits. Later debits may depend on one, so its loss could rightly overdraw a wallet.

// batchBytes limits the batches of all readers. A reader notices a void record in the batch of its transaction even
// without a search of the log, and with the default limit, the drill's whole log would fit into one batch.
const batchBytes = 8 << 10

const appliedVoid = "which an operator has declared void since"

// declareVoid voids a transaction that no status has named.
func (d *drill) declareVoid(at position) {
	d.mustRun(nil, d.waltz, "log", "void", "--log", d.log, "--partition", fmt.Sprint(at.Partition), "--id", fmt.Sprint(at.ID), "--reason", "drill", "--yes", "--keep-later")
	d.voids[at] = true
}

// voidAsPrinted runs the command that the status has printed for a stopped view.
func (d *drill) voidAsPrinted(s *site) {
	f := d.awaitProblem(s, "has stopped before transaction", "declare it void first")
	d.mustRun(s, "sh", "-uc", f.Command+" --yes --keep-later")
	d.voids[d.positionIn(f)] = true
}

// awaitAppliedVoid waits until the status names a void transaction that a site has applied, and runs its command.
func (d *drill) awaitAppliedVoid(s *site) {
	f := d.awaitProblem(s, appliedVoid, "Stop its instances, and rebuild it")
	require.Contains(d.t, d.mustRun(s, "sh", "-uc", f.Command), "void_applied")
}

// repairVoids does what the status says for each reader that has applied a void transaction, according to its model.
// From then on, no request may be refused.
// The next check finds any other reader whose status is bad.
func (d *drill) repairVoids() {
	voids := d.voidEvents()
	for _, s := range d.sites {
		if slices.ContainsFunc(voids, s.model.has) {
			d.awaitAppliedVoid(s)
			d.stop(s)
			d.rebuild(s, s.release)
		}
	}
	d.callers.voiding.Store(false)
	if slices.ContainsFunc(voids, d.sink.model.has) {
		d.replaceSink(d.sink.status.Turns(runbook.DeadLetters, appliedVoid))
	}
}

// stopWith sends a debit whose memo some sites refuse, and waits until their instances have ended.
func (d *drill) stopWith(memo string, through *site, stopping ...*site) {
	for _, s := range stopping {
		s.instances[0].doomed.Store(true)
		s.instances[1].doomed.Store(true)
	}
	d.callers.traffic()
	d.callers.force(through.instances[0], "debit", plain, func(e *entry) { e.Memo = memo })

	for _, s := range stopping {
		for _, in := range s.instances {
			require.Error(d.t, d.awaitEnd(in))
		}
	}
}

// stopBoth sends a debit whose memo is too long for both databases, and fills a batch.
func (d *drill) stopBoth(own, other *site) {
	d.stopWith(strings.Repeat("x", batchBytes), own, own, other)
}

// badEvent voids a debit before any reader has applied it.
func (d *drill) badEvent(own, other *site) {
	d.stopSink()
	d.stopBoth(own, other)

	d.voidAsPrinted(own)
	d.start(own)
	other.status.Turns(runbook.ViewBehind, "which is void now. Start it again")
	d.start(other)
	d.startSink()
}

// badEventForOne voids a debit that the sink and one service have applied. Only PostgreSQL refuses its memo.
func (d *drill) badEventForOne(own, other *site) {
	refusing, applying := own, other
	if !postgres.IsURL(own.db) {
		refusing, applying = other, own
	}
	d.stopWith("\x00", own, refusing)
	d.callers.settle()
	d.checkSite(applying)
	d.checkSink()

	d.callers.start()
	d.callers.voiding.Store(true)
	d.voidAsPrinted(refusing)
	d.start(refusing)
	d.repairVoids()
}

// commitDebit commits a debit that all tables accept, and lets the callers rest.
func (d *drill) commitDebit(s *site) position {
	sent := d.callers.force(s.instances[0], "debit", plain)
	d.callers.settle()
	i := slices.IndexFunc(d.callers.history, func(e event) bool { return e.Request == sent.Request })
	return d.callers.history[i].at
}

// restoreDumps voids a debit that one service has applied while the other was down. The first then goes back to a dump
// that has the debit, and to an earlier one.
func (d *drill) restoreDumps(own, other *site) {
	d.stop(other)
	before := d.dump(own)
	at := d.commitDebit(own)
	d.checkSite(own)
	d.checkSink()
	between := d.dump(own)

	d.fillBatch()
	d.callers.traffic()
	d.callers.voiding.Store(true)
	d.declareVoid(at)
	d.start(other)
	d.awaitAppliedVoid(own)

	own = d.load(own, between)
	d.awaitAppliedVoid(own)

	d.load(own, before)
	d.repairVoids()
}

// recordDiscards discards a debit in both services, and later records one service's discards in the log.
func (d *drill) recordDiscards(own, other *site) {
	d.stopBoth(own, other)
	var at position
	for _, s := range []*site{own, other} {
		at = d.positionIn(d.awaitProblem(s, "has stopped before transaction"))
		d.mustRun(s, d.waltz, "dead", "discard", "--view", "wallet", "--db", s.db, "--log", d.log,
			"--partition", fmt.Sprint(at.Partition), "--id", fmt.Sprint(at.ID), "--reason", "drill")
		s.model.discards[at] = true
		d.start(s)
	}
	d.check()

	// Earlier stories may have discarded events of a kind that only the other service handles. Those must still count.
	d.callers.start()
	d.callers.voiding.Store(true)
	d.mustRun(own, d.waltz, "log", "void", "--log", d.log, "--discards-of", "wallet", "--db", own.db, "--yes", "--keep-later")
	d.voids[at] = true
	d.repairVoids()
}

// loseTail restores a backup that has void records, but lacks the last one. That debit then counts again. One service
// was down since the backup, and continues. The other service and the sink are ahead of the log.
func (d *drill) loseTail(own, other *site) {
	d.recordDiscards(own, other)
	at := d.commitDebit(own)
	d.check()

	other = d.current(other)
	d.stop(other)
	backup := d.backUpLog()
	kept := len(d.callers.history)

	d.callers.voiding.Store(true)
	d.declareVoid(at)
	d.callers.traffic()
	d.callers.settle()
	d.awaitAppliedVoid(own)
	d.sink.status.Turns(runbook.DeadLetters, appliedVoid)

	d.stop(own)
	d.callers.voiding.Store(false)
	d.stopSink()
	d.restoreLog(backup)
	d.callers.history = d.callers.history[:kept]
	delete(d.voids, at)

	d.start(other)
	own.status.TurnsAfterRestore()
	d.rebuild(own, own.release)
	d.replaceSink(d.sink.status.TurnsAfterRestore())
	d.startSink()
}
