// Package ballast makes garbage collections rarer in a busy service.
//
// The collector runs whenever the heap has doubled. A new instance has a heap of a few megabytes, so under load the
// collector takes over a tenth of its CPU. A block that is never written raises that threshold. Unlike GOGC, it
// changes no setting of the program, and its cost does not grow with the heap.
package ballast

import (
	"sync/atomic"

	"github.com/waltz-log/waltz/internal/base/membudget"
)

const (
	bytesMax = 16 << 20
	// busyFrom is the number of requests before which an instance keeps its small heap.
	busyFrom = 200
)

// Ballast belongs to one service. The zero value is ready.
type Ballast struct {
	requests atomic.Int64
	block    atomic.Pointer[[]byte]
}

// Count counts a request. It may be called concurrently.
func (b *Ballast) Count() {
	if b.requests.Add(1) == busyFrom {
		b.block.Store(new(make([]byte, membudget.Fit(bytesMax))))
	}
}
