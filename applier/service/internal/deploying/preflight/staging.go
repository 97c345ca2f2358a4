package preflight

import (
	"context"

	"github.com/waltz-log/waltz/internal/pglog/identity"
	"github.com/waltz-log/waltz/internal/servicestate/contract"
)

// spareProduction keeps the plan for a copy of a log from advising anything for production's databases.
func (f *inspection) spareProduction(ctx context.Context, plan *Result) {
	if !identity.Of(f.Log).MayBeCopy(ctx) {
		return
	}

	for i := range f.found.All {
		f.found.All[i].Text = contract.InCopiedLog(f.found.All[i].Text)
	}
	plan.Rollback.Reason = contract.InCopiedLog(plan.Rollback.Reason)
}
