package main

import (
	"context"

	"github.com/waltz-log/waltz/internal/decision"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

// withoutDryRuns is a view whose contexts commit what its tables refuse, as a program with other tables would. The
// drill needs such events.
type withoutDryRuns[S any] struct {
	txcontext.View[S]
	guard decision.Guard
}

func (v withoutDryRuns[S]) Guard() decision.Guard { return admitsAll{v.guard} }

type admitsAll struct{ decision.Guard }

func (g admitsAll) Begin(ctx context.Context, s decision.Start) (context.Context, decision.Execution) {
	ctx, execution := g.Guard.Begin(ctx, s)
	return ctx, admitted{execution}
}

type admitted struct{ decision.Execution }

func (admitted) Admit(context.Context, *waltz.Transaction) error { return nil }
