package viewsbench

import (
	"context"
	"runtime"
	"sync/atomic"

	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/internal/lab/bench"
	"github.com/waltz-log/waltz/waltz"
)

// sampledStatements is how many statements of a batch are each followed by a sample. After them, only
// those at powers of two are, because SQLite gets a statement for each row.
const sampledStatements = 16

// measureHeap applies a round that is not timed, and collects garbage within each batch. It subtracts what
// was live before the sink was opened. That has all that the log and the shop keep, because nothing is appended meanwhile.
func (p *place) measureHeap(ctx context.Context) error {
	runtime.GC() // what is in a sync.Pool survives one collection
	before := bench.LiveHeap()
	var peak, statements atomic.Int64
	_, err := p.turn(ctx, 1, func(_ waltz.Partition, at driver.Stage) {
		if at != driver.StageStatement {
			statements.Store(0)
		} else if n := statements.Add(1); n > sampledStatements && n&(n-1) != 0 {
			return
		}
		bench.Raise(&peak, bench.LiveHeap()-before)
	})
	p.heap = peak.Load()
	return err
}
