// Package digests hashes what an instance writes to the columns that another copy has, too. Package contract
// compares the sums of these hashes.
//
// A hash covers a transaction, a row's key and a new value. It is salted with the transaction's random request ID, so
// only those who can read the log learn anything from it. A batch counts once its SQL transaction has committed.
package digests

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/internal/servicestate/contract"
	"github.com/waltz-log/waltz/waltz"
)

// Recorder collects the sums of an instance until they are published. All methods may be called concurrently.
type Recorder struct {
	program    *model.Program
	partitions int
	off        bool
	scope      atomic.Pointer[scope]
	written    []atomic.Pointer[Batch] // each partition's batch whose commit is awaited

	mu      sync.Mutex
	budget  budget
	windows map[contract.WindowID]*window // for at most contract.WindowLife
	sending map[*contract.Sums]contract.WindowID
	layouts map[string]contract.Layout // one for each set of columns that was ever compared
	known   *contract.Comparison       // the last state of the catalog; nobody changes it
}

type window struct {
	contract.Sums
	opened time.Time // by the instance's clock, which may differ from the log's
}

// New returns a recorder that hashes nothing until it expects another copy, and nothing at all if it is off.
func New(program *model.Program, partitions int, off bool) *Recorder {
	r := &Recorder{
		program: program, partitions: partitions, off: off, written: make([]atomic.Pointer[Batch], partitions),
		windows: map[contract.WindowID]*window{}, sending: map[*contract.Sums]contract.WindowID{},
		layouts: map[string]contract.Layout{}, known: &contract.Comparison{},
	}
	r.scope.Store(&scope{})
	return r
}

// Learn finds out from a catalog what must be hashed.
func (r *Recorder) Learn(c *contract.Catalog, as contract.Resident) {
	s := newScope(r.program, r.partitions, c, as)

	r.mu.Lock()
	defer r.mu.Unlock()
	if !c.Comparison.Behind(r.known) {
		r.known = &c.Comparison
	}
	s.evidence = r.known.Evidence()
	r.layouts[s.name] = s.layout
	r.scope.Store(s)
}

// Committed counts the batch that was last written to a partition. Call it from applier.Hooks.Applied.
func (r *Recorder) Committed(p waltz.Partition, transactions int, took time.Duration) {
	// If the commit of a batch fails, the next one may only store a dead letter.
	b := r.written[p].Swap(nil)
	if b == nil || b.effects != transactions {
		return
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	r.budget.spent += b.spent
	r.budget.applying += took

	for _, part := range b.parts {
		if r.windows[part.id] == nil {
			maps.DeleteFunc(r.windows, func(id contract.WindowID, _ *window) bool { return b.scope.tooOld(id) })
			r.windows[part.id] = &window{opened: time.Now()}
		}
		r.windows[part.id].Add(part.sums(b.scope))
	}
}

// Publish adds the windows that have ended to a catalog, or all windows if the instance stops, and compares them.
// It adds the same sums again until [Recorder.Published] is called.
func (r *Recorder) Publish(c *contract.Catalog, as contract.Copy, stops bool) {
	r.mu.Lock()
	c.Comparison.Restore(r.known)
	maps.DeleteFunc(r.sending, func(_ *contract.Sums, id contract.WindowID) bool { return r.scope.Load().tooOld(id) })

	// Without a counterpart the catalog would drop the sums, so they wait here for a site that starts soon.
	compared := len(r.windows) > 0 && c.HasCounterpart(as)
	for id, w := range r.windows {
		// A window without changes, as with the leases of an idle service, is only worth a write if a copy asks for it.
		mayDiffer := len(w.Columns) > 0 || slices.Contains(w.Layouts, contract.Unhashed)
		ended := time.Since(w.opened) >= contract.WindowLength
		asked := c.Comparison.Window(id) != nil
		due := stops || mayDiffer && ended || asked
		isEvidence := asked && slices.Contains(r.scope.Load().evidence, id)

		if wanted := isEvidence || compared && due; wanted && w.Coverage != 0 {
			r.sending[&w.Sums] = id
			delete(r.windows, id)
		}
	}
	c.Comparison.Add(as, r.sending, r.layouts)
	r.mu.Unlock()

	c.Compare(time.Now())
}

// Published says that the catalog has stored the result of [Recorder.Publish].
func (r *Recorder) Published() {
	r.mu.Lock()
	defer r.mu.Unlock()
	clear(r.sending)
}
