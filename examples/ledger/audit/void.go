package audit

import (
	"context"
	"iter"

	"github.com/waltz-log/waltz/examples/ledger/ledger"
	"github.com/waltz-log/waltz/waltz"
)

// voids has the transactions that an operator has declared void. The audit leaves them out, as
// a rebuild does. It learns of them from the view's letters.
type voids map[ledger.Origin]bool

// headerBlank is a header that the ledger ignores.
const headerBlank waltz.Header = 0

// blank returns a transaction without its entry if it is void, and otherwise unchanged. A void
// transaction keeps its idempotency key, which the views store.
func (v voids) blank(c waltz.Committed) waltz.Committed {
	if v[ledger.Origin{Partition: c.Partition, ID: c.ID}] {
		c.Header = headerBlank
		c.Data = nil
	}
	return c
}

// logWithout is a log without the entries of its void transactions.
type logWithout struct {
	Log
	voids voids
}

// Read implements Log.
func (l logWithout) Read(ctx context.Context, p waltz.Partition, first, last waltz.ID) iter.Seq2[waltz.Committed, error] {
	return func(yield func(waltz.Committed, error) bool) {
		for c, err := range l.Log.Read(ctx, p, first, last) {
			if !yield(l.voids.blank(c), err) {
				return
			}
		}
	}
}
