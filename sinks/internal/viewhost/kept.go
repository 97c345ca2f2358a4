package viewhost

import (
	"context"
	"database/sql"
	"slices"

	"github.com/waltz-log/waltz/internal/matview/fill"
	"github.com/waltz-log/waltz/internal/matview/ivm"
	"github.com/waltz-log/waltz/internal/matview/upkeep"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/sinks/internal/registry"
)

// Versions that share tables also share the prefix of their steps. The name of a step is a hash of its definition,
// which names its tables. So a step that two versions have in common reads only kept tables, and needs no fill.
// A failure is stored under the name of a step, so they share those too, and the SQL view of a kept step stays as it is.

// predecessor returns the version that readers see, if the host's version can keep steps of it. Otherwise it returns nil.
func (h Host) predecessor(all []registry.Version) *owner {
	shown := registry.ShownOf(all, h.Sink.Name)
	if shown.Version == h.Sink.Version || shown.Store(h.Dialect).StepPrefix() != h.Store().StepPrefix() {
		return nil
	}
	h.Layout = h.Plain()
	h.Keeper = new(upkeep.Keeper)
	h.Sink = new(*h.Sink)
	h.Sink.Version = shown.Version
	return &owner{h, shown}
}

// keptSteps returns a plan with those steps of the file that the predecessor has filled, or nil.
func (h Host) keptSteps(ctx context.Context, tx *sql.Tx) (*ivm.Plan, error) {
	stored, err := h.before.Lock(ctx, tx) // waits for its last tick
	if err != nil || stored == nil || h.ViewPlan() == nil {
		return nil, err
	}
	c := sqltable.Standard(tx)
	broken, err := h.before.Store().BrokenIn(ctx, c, stored)
	if err != nil {
		return nil, err
	}
	stale := h.filler(registry.Version{}).Stale(stored, broken)
	kept := *h.ViewPlan()
	kept.Steps = slices.DeleteFunc(slices.Clone(kept.Steps), func(s *ivm.Step) bool { return slices.Contains(stale, s) })
	return &kept, h.Store().CopySettings(ctx, c, h.before.Store())
}

// superseded reports whether a later version may have kept the steps. Then this version must leave them alone.
func (h Host) superseded(ctx context.Context, c sqltable.Conn) (bool, error) {
	if !h.Automatic {
		return false, nil
	}
	return registry.Superseded(ctx, c, h.Layout)
}

// takeOver prepares a filler for the steps that other versions share. It returns an error if one of those may still
// write them. The caller holds the lock of the registry.
func (h Host) takeOver(ctx context.Context, f *fill.Filler) error {
	switch superseded, err := h.superseded(ctx, sqltable.Standard(h.registry.DB)); {
	case err != nil:
		return err
	case superseded:
		return fill.ErrOvertaken
	case h.before == nil:
		return nil
	}
	stored, err := h.before.StoredPlan(ctx, sqltable.Standard(h.registry.DB))
	if err != nil {
		return err
	}
	f.ClockInUse = stored.Clock() != ""
	return h.before.filler(h.before.version).Vacate(ctx)
}

// dropOldIndexes drops the indexes on kept tables that only the predecessor needs. PostgreSQL limits the size of
// their entries, so they could refuse the values of a column that has become wider.
func (h Host) dropOldIndexes(ctx context.Context, v registry.Version) error {
	if h.before == nil || h.Dialect != sqldialect.PostgreSQL {
		return nil
	}
	f := h.filler(v)
	found, err := f.Objects(ctx)
	if err != nil {
		return err
	}
	used := append(fill.TableNames(f.Store, f.Plan), v.TableNames()...)
	for name, table := range found {
		if !slices.Contains(used, table) {
			f.HostTables = append(f.HostTables, name)
		}
	}
	guard, err := registry.SamePlan(ctx, sqltable.Standard(h.registry.DB), h.Layout)
	if err != nil {
		return err
	}
	return f.Sweep(ctx, guard)
}
