package preflight

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/findings"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/reactioncheck"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/survey"
	"github.com/waltz-log/waltz/internal/servicestate/fence"
	records "github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/waltz"
)

// checkSchedules finds the schedules that name a time which does not exist.
func checkSchedules(_ context.Context, f *inspection) error {
	for _, r := range f.Reactions {
		if r.Calendar == nil {
			continue
		}
		if err := r.Calendar.Check(); err != nil {
			f.found.Refuse(findings.Reaction, r.Name, fmt.Errorf("the reaction %s has the schedule %.100q: %w", r.Name, r.Calendar.Expression, err))
		}
	}
	return nil
}

// checkRecordedReactions compares the reactions with those that the log has recorded.
func checkRecordedReactions(ctx context.Context, f *inspection) error {
	err := f.soon(ctx, func(ctx context.Context) error { return compareReactions(ctx, f) })
	if errors.Is(f.found.Err(), records.ErrForeign) { // tables with lost transactions point to IDs that the log has used again
		return checkSite(ctx, f)
	}
	if err != nil && !f.patient && ctx.Err() == nil { // a claim that can't be read must not prevent a restart
		return fmt.Errorf("%w: %w", errUnfinished, err)
	}
	return err
}

func compareReactions(ctx context.Context, f *inspection) error {
	tables, index := reactionIndex(ctx, f)
	source := reactioncheck.Source{Service: f.Name, Log: f.Log, Index: index, Quick: !f.patient}
	first, err := source.Read(ctx, f.Set.First())
	if err != nil {
		return err
	}
	history, err := f.historyThrough(ctx, f.Set.First(), math.MaxInt64)
	if err != nil {
		return err
	}
	release := reactionsOfRelease(f, tables, history)
	if err := release.CheckFit(ctx, first); err != nil {
		return err
	}
	// The other partitions differ only if an instance has ended between its first claims.
	for _, p := range f.partitions()[1:] {
		if !release.TakesOver && !f.planning || f.found.Err() != nil || len(f.Reactions) == 0 {
			break
		}
		other, err := source.Read(ctx, p)
		if err == nil {
			err = release.CheckFit(ctx, other)
		}
		if err != nil {
			return err
		}
	}
	if err := release.CheckNames(ctx, first); err != nil || !f.planning {
		return err
	}
	return release.Describe(ctx, first, f.Now())
}

// reactionIndex returns the tables that have most of the log, with their index. The index is nil if no tables
// can be used, such as before the applier has migrated them.
func reactionIndex(ctx context.Context, f *inspection) (*survey.Version, *records.Index) {
	tables := f.own
	if p := f.Set.First(); f.serving != nil && f.serving.Marks[p] > tables.Marks[p] {
		tables = f.serving
	}
	if tables.Opened() && tables.Follows(f.Log.LogID()) {
		if index, err := records.OpenIndex(ctx, sqltable.Standard(tables.DB), f.Dialect, f.Name); err == nil {
			return tables, index
		}
	}
	return tables, nil
}

func reactionsOfRelease(f *inspection, tables *survey.Version, history *fence.History) *reactioncheck.Release {
	release := &reactioncheck.Release{
		Ignored: f.Program.Ignored, Found: f.found, Rebuilds: tables != f.own,
		TakesOver: history.Standing(&f.Terms) == fence.Raising, Original: tables.Record.OriginalReactions,
	}
	release.Dropped = tables.Record.Releases.Ignores
	release.KindName = func(h waltz.Header) string {
		if k := f.Program.ByHeader[h]; k != nil {
			return k.Name
		}
		return f.Decoding.KindName(h)
	}
	release.Served = f.servedBefore()
	release.NewKind = tables.Record.Format > 0 && slices.ContainsFunc(f.Program.Kinds, func(k *model.Kind) bool {
		return tables.Record.Kinds[k.Header] == nil && f.own.Record.Kinds[k.Header] == nil
	})
	for _, r := range f.Reactions {
		d := r.Declared
		d.NewIndex = r.FanOut != nil && !history.Current().Has(r.FanOut.Feature())
		release.Reactions = append(release.Reactions, d)
	}
	return release
}

// recheckReactions compares the reactions with the log again before a takeover, and before new
// reactions begin. Open may not have finished, and another release may have recorded reactions since.
func recheckReactions(ctx context.Context, c *openInstance) error {
	switch {
	case c.Reactor == nil:
		return nil
	case c.TakesOver:
		if err := c.Reactor.PrepareStableKeys(ctx); err != nil {
			return err
		}
	default:
		if hasNew, err := c.Reactor.HasNew(ctx); err != nil || !hasNew {
			return err
		}
	}

	return c.repeat(ctx, check{stored: checkRecordedReactions})
}
