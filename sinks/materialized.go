package sinks

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/waltz-log/waltz/internal/matview/fill"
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
	maps.Copy(times, cmp.Or(s.spec.live.keeper.Load(), s.spec.keeper).Times())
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
	if again {
		return s.repairing(ctx, viewPrefix, func() error { return s.refresh(ctx, true) })
	}
	return s.refresh(ctx, false)
}

func (s *spec) refresh(ctx context.Context, again bool) error {
	return s.db.patiently(ctx, func(r *registry.Registry) error {
		host := viewhost.New(r, s.layout(r.Dialect, 1))
		if err := host.Refresh(ctx, viewhost.Options{Fill: true, Repair: s.rules.MarkBroken, Refill: again}); err != nil {
			return err
		}
		_, err := host.Tick(ctx, s.frozen)
		return err
	})
}

// The states of a materialized view.
const (
	ViewReady   = "ready"   // readers get the rows of its SELECT
	ViewFilling = "filling" // it is new or edited; readers see what they saw before
	ViewBroken  = "broken"  // its SELECT fails, and so do its readers
)

// MaterializedView says how a materialized view is doing.
type MaterializedView struct {
	Name   string    `json:"name"`
	State  string    `json:"state"`
	Reason string    `json:"reason,omitempty"` // why it is broken; it has no values of rows, except for a key in a [Version]
	Since  time.Time `json:"since,omitzero"`   // when it broke
}

// MaterializedStatus is what a running sink knows of its materialized views.
type MaterializedStatus struct {
	Views []MaterializedView // sorted by name
	Clock time.Time          // the present time for them; zero if none reads it
	Tick  time.Duration      // how often the clock should advance
}

// MaterializedStatus returns what the running sink has seen in the last second. It does not connect.
func (s *Sink) MaterializedStatus() MaterializedStatus {
	states := cmp.Or(s.spec.live.seen.Load(), &fill.States{})
	invalid, _ := s.spec.live.invalid.Load().([]MaterializedView)
	return MaterializedStatus{Views: viewsIn(states, invalid), Clock: states.Clock, Tick: states.Tick}
}

// viewsIn lists each view once. One that is being repaired is still broken.
func viewsIn(states *fill.States, invalid []MaterializedView) []MaterializedView {
	views := slices.Clone(invalid)
	for name, failure := range states.Broken {
		views = append(views, MaterializedView{Name: name, State: ViewBroken, Reason: failure.Reason, Since: failure.Since})
	}
	for _, name := range states.Filling {
		views = append(views, MaterializedView{Name: name, State: ViewFilling})
	}
	for _, name := range states.Ready {
		views = append(views, MaterializedView{Name: name, State: ViewReady})
	}
	slices.SortStableFunc(views, func(a, b MaterializedView) int { return cmp.Compare(a.Name, b.Name) })
	return slices.CompactFunc(views, func(a, b MaterializedView) bool { return a.Name == b.Name })
}
