package memory

import (
	"math/rand/v2"

	"github.com/waltz-log/waltz/internal/base/parallel"
)

// newEra returns a random number, so that no two eras have the same one, even in a view that replaces another.
func newEra() uint64 { return rand.Uint64() }

// Era identifies the time since the view has last forgotten the partition's values, when the execution began.
// Whatever was computed from the values of another era must not be used.
func (r *Reads[S]) Era() uint64 { return r.era }

// Outdated reports whether the view has forgotten its values since the execution began.
func (r *Reads[S]) Outdated() bool { return r.era != r.p.era.Load() }

// Forget forgets all values, also those that are being loaded. Call it after the tables have changed without a transaction.
func (v *View[S]) Forget() {
	for _, p := range v.partitions {
		if !parallel.Closed(p.begun) {
			continue
		}
		p.mu.Lock()
		p.resets.Add(1)
		p.forget()
		p.mu.Unlock()
	}
}
