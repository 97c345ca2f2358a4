// Package witness remembers what a client has seen of a partition: the highest ID of each stamp.
// From that, it finds the stamp of a high-water mark that comes without one, and what the log has lost.
//
// After a loss, a bare ID in the lost range may mean either history. It counts as lost, unless it is
// the highest ID that the client has seen of the new history. So a caller that has caught up
// continues, and one that has kept its old state is refused. If both have the same ID, only an
// explicit stamp can tell them apart.
package witness

import (
	"slices"
	"sync"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/base/xslices"
)

// Partition is the witness of one partition. The zero value has seen nothing. All methods may be
// called concurrently.
type Partition struct {
	mu   sync.Mutex
	runs []run         // in the order in which they were first seen; at most txn.PointsMax
	used bool          // See was called
	more chan struct{} // closed by the next See; nil if nobody waits
}

// run is what was seen with one stamp.
type run struct {
	txn.Point        // the last transaction that is not known to be lost
	lost      txn.ID // the last one that is, or None
}

// Seed notes where the log ends, if nothing was seen yet.
func (w *Partition) Seed(p txn.Point) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.runs) == 0 && p.Stamp != 0 {
		w.runs = append(w.runs, run{p, txn.None})
	}
}

// See notes a committed transaction. It reports whether that may be of another history than the
// earlier ones, because its stamp is new.
func (w *Partition) See(p txn.Point) (doubt bool) {
	if p.Stamp == 0 {
		return false
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.used = true
	if w.more != nil {
		close(w.more)
		w.more = nil
	}
	switch r := w.find(p.Stamp); {
	case r == nil:
		w.makeRoom()
		w.runs = append(w.runs, run{p, txn.None})
		return len(w.runs) > 1
	case r.lost == txn.None:
		r.ID = max(r.ID, p.ID)
	default:
		r.lost = max(r.lost, p.ID) // a late message
	}
	return false
}

// Has reports whether a transaction is known to be committed. If not, more is closed when that may have changed.
func (w *Partition) Has(p txn.Point) (has bool, more <-chan struct{}) {
	w.mu.Lock()
	defer w.mu.Unlock()

	r := w.find(p.Stamp)
	if p.ID == txn.None || r != nil && r.ID >= p.ID {
		return true, nil
	}
	if w.more == nil {
		w.more = make(chan struct{})
	}
	return false, w.more
}

// makeRoom forgets the oldest run if there are too many. It prefers one that the highest run implies.
func (w *Partition) makeRoom() {
	if len(w.runs) == txn.PointsMax {
		end := w.end()
		i := max(0, slices.IndexFunc(w.runs, func(r run) bool { return r.lost == txn.None && r.ID < end.ID }))
		w.runs = slices.Delete(w.runs, i, i+1)
	}
}

func (w *Partition) find(stamp txn.SessionID) *run {
	for i := range w.runs {
		if w.runs[i].Stamp == stamp {
			return &w.runs[i]
		}
	}
	return nil
}

// end returns the highest transaction that is not known to be lost.
func (w *Partition) end() txn.Point {
	end := txn.Point{ID: txn.None}
	for _, r := range w.runs {
		if r.ID > end.ID {
			end = r.Point
		}
	}
	return end
}

// PointOf returns a mark with the stamp under which the client has first reached it. For a mark
// above all that the client has seen, it returns the highest transaction that it has seen.
func (w *Partition) PointOf(mark txn.ID) txn.Point {
	w.mu.Lock()
	defer w.mu.Unlock()
	end := w.end()
	for _, r := range w.runs {
		lost := mark <= r.lost && mark != end.ID
		if mark <= r.ID || lost {
			return txn.Point{ID: mark, Stamp: r.Stamp}
		}
	}
	return end
}

// Refused notes that the log has refused a mark with the stamp from PointOf. So the mark is refused
// again, even if it is above all that the client has seen.
func (w *Partition) Refused(mark txn.Point) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if r := w.find(mark.Stamp); r != nil {
		r.lost = max(r.lost, mark.ID)
	}
}

// Used reports whether the client has passed on anything of the partition.
func (w *Partition) Used() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.used
}

// Points returns what the log must have.
func (w *Partition) Points() []txn.Point {
	w.mu.Lock()
	defer w.mu.Unlock()
	return xslices.Map(w.runs, func(r run) txn.Point { return r.Point })
}

// Compare takes, for each result of Points, the ID up to which the log has it. It returns the last
// transaction that is newly known to be lost, whose ID is None if there is none.
func (w *Partition) Compare(points []txn.Point, kept []txn.ID) (lost txn.Point) {
	w.mu.Lock()
	defer w.mu.Unlock()
	lost.ID = txn.None
	for i, p := range points {
		r := w.find(p.Stamp)
		if r == nil || kept[i] >= min(p.ID, r.ID) {
			continue
		}
		if r.ID > lost.ID {
			lost = r.Point
		}
		r.lost = max(r.lost, r.ID)
		r.ID = kept[i]
	}
	return lost
}
