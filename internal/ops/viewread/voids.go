package viewread

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/waltz-log/waltz/internal/sql/viewstate"
)

// voids refuses decisions on tables that have applied a transaction which became void afterwards.
type voids struct {
	db *database

	mu      sync.Mutex
	epochs  string // of the tables that were last found to have none
	checked time.Time
}

// check returns an [ErrUnfit] if the tables have applied a void transaction. The letter that says so raises the
// epoch of its partition, so most reads need no query.
func (v *voids) check(ctx context.Context, h *head) error {
	var view viewstate.View
	var epochs string
	for _, m := range h.marks {
		if m != nil && m.Epoch > 0 {
			view = m.View
			epochs += fmt.Sprintln(h.version, m.LogID, m.Partition, m.Epoch)
		}
	}
	if epochs == "" || v.knownToHaveNone(epochs) {
		return nil
	}

	var applied *viewstate.UnsettledVoid
	err := v.db.read(ctx, func(ctx context.Context, in snapshot, _ *head) (err error) {
		applied, err = in.state().FirstAppliedVoid(ctx, view)
		return err
	})
	if err != nil {
		return err
	}
	if applied != nil {
		return refuse(ErrUnfit, "no decision can depend on %s: it has applied transaction %d:%d, which is void now: waltz status says how to rebuild it",
			h.source.title(), applied.Partition, applied.ID)
	}

	v.mu.Lock()
	defer v.mu.Unlock()
	v.epochs = epochs
	v.checked = time.Now()
	return nil
}

// knownToHaveNone trusts a result only briefly, because a restored database can reach the same epochs with other letters.
func (v *voids) knownToHaveNone(epochs string) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.epochs == epochs && time.Since(v.checked) < fitFor
}
