package service

import (
	"context"
	"time"

	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/takeover"
	"github.com/waltz-log/waltz/internal/servicestate/fence"
)

// activation tells the operator's tools and SQL readers that an instance is active.
type activation struct {
	*environment
	tables    *tables
	reactions *reactions
	fences    *takeover.Fences
}

// confirmMax limits the check of an activation, because the instance does not follow the fence meanwhile.
const confirmMax = 2 * time.Second

// begin is takeover.Hooks.Active.
func (a activation) begin(ctx context.Context, restored bool) {
	a.reactions.serve()
	a.reporter.writer.Wake()
	a.store(ctx)
	a.tables.reports.activate(ctx)
	a.tables.names.Publish(ctx, restored)
}

// confirm is takeover.Hooks.Confirm. It repeats an activation that a failover has lost.
func (a activation) confirm(ctx context.Context, restored bool) {
	limited, cancel := context.WithTimeout(ctx, confirmMax)
	defer cancel()
	t := a.tables
	records, admitted := a.fenceRecords()
	if !admitted {
		return
	}
	lost, err := t.metadata.Lacks(limited, t.Store, t.release, records)
	if err != nil || !lost || t.MarkServed(limited) != nil {
		return // the applier reports trouble with the database
	}
	a.store(limited)
	t.names.Publish(ctx, restored)
}

// fenceRecords counts the records of the fence. A takeover may have come since the activation.
func (a activation) fenceRecords() (records int, admitted bool) {
	history := a.fences.History(a.set.First())
	return len(history.Entries), history.Standing(&a.tables.release.Terms) == fence.Admitted
}

func (a activation) store(ctx context.Context) {
	if records, admitted := a.fenceRecords(); admitted && records > 0 && a.tables.HasAside() {
		err := a.tables.Aside(ctx, true, func(ctx context.Context, tx model.View) error {
			return a.tables.metadata.MarkAdmitted(ctx, tx, records)
		})
		if err != nil && ctx.Err() == nil {
			a.logger.Warn("waltz service status may show another version as the active one", "error", err)
		}
	}
	if err := a.tables.remember(ctx); err != nil && ctx.Err() == nil {
		a.logger.Warn("waltz service fence can't check a rollback to this release yet", "error", err)
	}
}
