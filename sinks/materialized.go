package sinks

import (
	"cmp"
	"context"
	"time"

	"github.com/waltz-log/waltz/sinks/internal/registry"
	"github.com/waltz-log/waltz/sinks/internal/viewhost"
)

// Materialized returns the names of the materialized views, in the order of the file.
func (s *Sink) Materialized() (names []string) { return s.spec.rules.MaterializedNames() }

// MaterializedTimes returns how long the statements for each materialized view have taken in this process. A step
// that several views share counts for each of them.
func (s *Sink) MaterializedTimes() map[string]time.Duration {
	times := map[string]time.Duration{}
	for _, name := range s.Materialized() {
		times[name] = 0
	}
	for name, took := range cmp.Or(s.spec.live.keeper.Load(), s.spec.keeper).Times() {
		times[name] = took
	}
	return times
}

// PlanMaterialized is like [Sink.Plan], but has only the tables and indexes of the materialized views. The
// statements leave alone what exists.
func (s *Sink) PlanMaterialized(partitions int) ([]string, error) {
	l, err := s.source.planned(partitions)
	if err != nil {
		return nil, err
	}
	return l.CreateSteps(), nil
}

// MigrationMaterialized returns the statements of [Sink.PlanMaterialized] as a migration for goose.
func (s *Sink) MigrationMaterialized(partitions int) (string, error) {
	if err := s.source.requireLog(noMigration); err != nil {
		return "", err
	}
	l, err := s.source.planned(partitions)
	if err != nil {
		return "", err
	}
	return registry.StepsMigration(l), nil
}

// Materialize fills the materialized views of the file's version, unless they are filled, tries to repair broken
// ones, and advances their clock. A running sink does all that by itself, and [Sink.Promote] fills them, too.
func (s *Sink) Materialize(ctx context.Context) error {
	return s.materialize(ctx, false)
}

// Rematerialize is like [Sink.Materialize], but computes all views again from the tables. That repairs them after
// somebody has changed a table by hand. Readers see the old rows until it is done, and no batch is applied.
func (s *Sink) Rematerialize(ctx context.Context) error {
	return s.materialize(ctx, true)
}

func (s *Sink) materialize(ctx context.Context, again bool) error {
	if !s.spec.rules.Materializes() {
		return nil
	}
	shown, err := s.source.shown(ctx)
	if err != nil {
		return err
	}
	return shown.materialize(ctx, again)
}

func (s *spec) materialize(ctx context.Context, again bool) error {
	return s.db.patiently(ctx, func(r *registry.Registry) error {
		host := viewhost.New(r, s.layout(r.Dialect, 1))
		if err := host.Refresh(ctx, viewhost.Options{Fill: true, Repair: s.rules.MarkBroken, Refill: again}); err != nil {
			return err
		}
		_, err := host.Tick(ctx, s.frozen)
		return err
	})
}
