package service

import (
	"context"
	"time"

	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/servicestate/fence"
	"github.com/waltz-log/waltz/internal/sql/grace"
)

// confirmEvery is how often an active instance checks that the database still has its activation.
const confirmEvery = 20 * time.Second

// announceActive tells the operator's tools and SQL readers that the instance is active, until ctx ends. It repeats
// an announcement that a failover has lost.
func (s *instance) announceActive(ctx context.Context) {
	t := s.tables
	restored := t.fences.Restored()
	standing, records := t.fences.Standing()
	if standing != fence.Admitted { // the owner is about to cancel ctx
		return
	}
	if records > 0 {
		s.logger.Info("the fence admits this instance", "fence", t.release.Terms.Number)
	}

	s.reporter.wake()
	t.storeActivation(ctx, records)
	t.reports.activate(ctx)
	t.names.Publish(ctx, restored)

	for retry.Sleep(ctx, confirmEvery) == nil {
		// The applier reports trouble with the database.
		lost, err := t.metadata.Lacks(ctx, t.Store, t.release, records)
		if err == nil && lost && t.MarkServed(ctx) == nil {
			t.storeActivation(ctx, records)
			t.names.Publish(ctx, restored)
		}
	}
}

// storeActivation records that the release is active after a number of records of the fence.
func (t *tables) storeActivation(ctx context.Context, records int) {
	ctx, release := grace.Context(ctx) // an instance may stop right after its first decision
	defer release()

	if records > 0 {
		err := t.Aside(ctx, true, func(ctx context.Context, tx model.View) error {
			return t.metadata.MarkAdmitted(ctx, tx, records)
		})
		if err != nil && ctx.Err() == nil {
			t.env.logger.Warn("waltz service status may show another version as the active one", "error", err)
		}
	}

	if err := t.remember(ctx); err != nil && ctx.Err() == nil {
		t.env.logger.Warn("waltz service fence can't check a rollback to this release yet", "error", err)
	}
}
