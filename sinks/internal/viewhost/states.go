package viewhost

import (
	"context"
	"database/sql"
	"fmt"
	"maps"
	"slices"

	"github.com/waltz-log/waltz/internal/matview/fill"
	"github.com/waltz-log/waltz/internal/matview/ivm"
	"github.com/waltz-log/waltz/internal/matview/upkeep"
	"github.com/waltz-log/waltz/internal/sql/plain"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/unstorable"
	"github.com/waltz-log/waltz/sinks/internal/registry"
	"github.com/waltz-log/waltz/sinks/internal/tables"
)

// States returns the states of the materialized views that the database has for a version. It
// needs no file. keeper remembers the plan of that version.
func States(ctx context.Context, r *registry.Registry, v registry.Version, keeper *upkeep.Keeper) (states fill.States, err error) {
	if !tables.HasPlan(v.Stamp) {
		return states, nil
	}
	c := sqltable.Standard(r.DB)
	store := v.Store(r.Dialect)
	program, err := keeper.Program(ctx, store, c, tables.ReadStamp(ctx, c, v.Sink, v.Version))
	if program == nil {
		return states, err
	}
	return fill.StatesOf(ctx, store, c, program.Plan)
}

// storedState returns the plan that the database has, or nil, and its broken views.
func storedState(ctx context.Context, l tables.Layout, c sqltable.Conn) (*ivm.Plan, upkeep.Broken, error) {
	stored, err := l.StoredPlan(ctx, c)
	if err != nil {
		return nil, nil, err
	}
	broken, err := l.Store().BrokenIn(ctx, c, stored)
	return stored, broken, err
}

// Filled returns those materialized views of a layout that the database has, even if they are broken.
func Filled(ctx context.Context, l tables.Layout, tx *sql.Tx) (views []*ivm.View, err error) {
	plan := l.ViewPlan()
	if plan == nil {
		return nil, nil
	}
	stored, err := l.StoredPlan(ctx, sqltable.Standard(tx))
	return slices.DeleteFunc(slices.Clone(plan.Views), func(v *ivm.View) bool {
		return slices.ContainsFunc(plan.Steps, func(s *ivm.Step) bool { return slices.Contains(s.Views, v.Name) && stored.Step(s.Name) == nil })
	}), err
}

// Unstorable returns the failures of the published views that read a value which the target can't store.
func Unstorable(ctx context.Context, c sqltable.Conn, views []plain.View, withKeys bool) (map[string]upkeep.Failure, error) {
	byName := map[string]upkeep.Failure{}
	for _, v := range views {
		_, check := unstorable.Parse(v.SQL)
		e, err := check.First(ctx, c)
		if err != nil {
			return nil, err
		}
		if e.Reason == "" {
			continue
		}
		if withKeys {
			e.Reason += ": correct or delete the row with the key " + e.Key + " in the source; if it has left with its partition, run waltz sink rebuild"
		}
		byName[v.Name] = upkeep.Failure{Reason: e.Reason, Since: e.Since}
	}
	return byName, nil
}

// Broken returns why views of a layout are broken, by their names.
func Broken(ctx context.Context, l tables.Layout, c sqltable.Conn) (map[string]upkeep.Failure, error) {
	byName, err := Unstorable(ctx, c, l.GuardedViews(), true)
	plan := l.ViewPlan()
	if plan == nil || err != nil {
		return byName, err
	}
	_, broken, err := storedState(ctx, l, c)
	for _, v := range plan.Views {
		if failure, is := broken[plan.Result(v.Name)]; is {
			byName[v.Name] = failure
		}
	}
	return byName, err
}

// BrokenError means that a materialized view is broken.
type BrokenError struct {
	View, Reason string
}

func (e *BrokenError) Error() string {
	return fmt.Sprintf("the materialized view %s is broken (%s): correct its data or its SQL", e.View, e.Reason)
}

// unbroken returns a [*BrokenError] if a materialized view of a layout is broken.
func unbroken(ctx context.Context, l tables.Layout, c sqltable.Conn) error {
	broken, err := Broken(ctx, l, c)
	if err != nil || len(broken) == 0 {
		return err
	}
	name := slices.Min(slices.Collect(maps.Keys(broken)))
	return &BrokenError{View: name, Reason: broken[name].Reason}
}
