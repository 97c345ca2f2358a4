package deploys

import (
	"slices"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/backup"
	"github.com/waltz-log/waltz/internal/ops/tasks"
	"github.com/waltz-log/waltz/waltz"
)

// snapshot is a backup.
type snapshot struct {
	store  backup.Store
	before []waltz.ID // the ends of the log before the backup began
}

// backUp copies the log while it is busy. A later restore loses all events in between.
func (w *world) backUp() {
	w.callers.surge()
	w.serve()
	before := w.log.ends()
	w.backup = &snapshot{w.log.backUp(), before}
}

// restore loses the log, with at least one sale that the provider has charged, and follows the manual.
func (w *world) restore() {
	if w.backup == nil {
		w.backUp()
	}
	doomed := w.mustSell(w.anyInstance())
	w.awaitCharges(doomed.Order, 1)
	for _, i := range w.instances() {
		w.kill(i)
	}
	w.callers.stop()
	j := w.judge()
	j.history(w.callers.receipts())
	j.tables(w.current)

	w.log = w.log.restored(w.backup.store)
	ends := w.log.ends()
	for p, end := range ends {
		require.GreaterOrEqual(w.t, end, w.backup.before[p], "the restore has lost what was acknowledged before the backup")
	}
	w.backup = nil
	w.agency.lose(ends)
	lost := w.callers.lose(ends)
	require.Contains(w.t, lost, doomed)
	before := w.provider.requests()[doomed.Order]
	w.resume(lost)
	w.awaitCharges(doomed.Order, before+1)
}

// resume builds new tables on a restored log. While the reactions are held, the callers repeat their
// lost requests, and the latest of the others.
func (w *world) resume(lost []*request) {
	calls := w.provider.requests()
	w.current = w.nextVersion(w.current)
	held := w.startVersion(w.current, 0)
	kept := slices.DeleteFunc(w.callers.receipts(), func(r *request) bool { return !r.acknowledged })
	for _, r := range slices.Concat(kept[max(0, len(kept)-sales):], lost) {
		w.callers.send(r, held)
	}
	require.Equal(w.t, calls, w.provider.requests(), "reactions are held")

	var partitions []waltz.Partition
	for p := range waltz.Partition(held.Log().Partitions()) {
		partitions = append(partitions, p)
	}
	require.NoError(w.t, tasks.Release(w.t.Context(), held.Log(), serviceName, partitions))

	w.callers.start()
	w.start(w.current, 1)
	w.replace(held, w.current)
}
