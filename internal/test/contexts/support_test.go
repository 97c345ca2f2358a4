package contexts

import (
	"regexp"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/waltz"
)

// supportPrefix begins the kinds of a third team. The wallets and the sink know only this prefix.
const supportPrefix = "support."

// newSupportKind returns a kind that no reader has met.
func (d *drill) newSupportKind() string { return d.name(supportPrefix + "ticket") }

// commitSupport commits an event of the third team in each partition, with a lock. It returns the last position.
func (d *drill) commitSupport(kind string) (at position) {
	const ticketLock waltz.LockName = "ticket"
	for p := range waltz.Partition(partitions) {
		id, err := d.client.Append(d.patient(), p, waltz.Transaction{
			Header: waltz.NewKind[struct{}](kind).Header,
			Data:   []byte("not for the wallets"),
			Locks:  []waltz.Lock{{LockID: ticketLock.ID(1), Mode: waltz.LockAppend}},
		})
		require.NoError(d.t, err)
		at = position{int64(p), int64(id)}
	}
	return at
}

// deploySupport is a release of the third team, which declares a new kind and uses it at once. It returns the kind.
func (d *drill) deploySupport() string {
	kind := d.newSupportKind()
	require.NoError(d.t, d.client.DeclareKinds(d.patient(), kind))
	d.commitSupport(kind)
	return kind
}

// fillBatch commits so many events of the third team that the wallets' next event is in another batch than their last.
func (d *drill) fillBatch() {
	const skippedBytes = 64 // what an event counts in a batch without its data
	kind := d.deploySupport()
	for range batchBytes / skippedBytes {
		d.commitSupport(kind)
	}
}

// undeclaredKind makes both services wait, because a prefix can't match a header without a name.
func (d *drill) undeclaredKind(own, other *site) {
	kind := d.newSupportKind()
	d.callers.traffic()
	at := d.commitSupport(kind)

	d.awaitProblem(other, "the log has no name for this kind")
	f := d.awaitProblem(own, "the log has no name for this kind")
	command := regexp.MustCompile(`(waltz log [^,]*) NAME`).FindStringSubmatch(f.Text)
	require.NotNil(d.t, command, f.Text)
	d.mustRun(own, "sh", "-uc", command[1]+" "+kind+" --log "+d.log)
	d.callers.traffic()

	// No reader has a handler for the kind, so none needs a rebuild.
	d.declareVoid(at)
}
