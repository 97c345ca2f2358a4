package service

import (
	"context"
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
)

// checkSchedules finds the schedules that name a time which does not exist.
func checkSchedules(_ context.Context, f *preflight) error {
	for _, r := range f.reactions {
		if r.calendar == nil {
			continue
		}
		if err := r.calendar.Check(); err != nil {
			f.found.Rule(findings.Reaction, r.name, fmt.Errorf("the reaction %s has the schedule %.100q: %w", r.name, r.calendar.Expression, err))
		}
	}
	return nil
}

// checkRecordedReactions compares the reactions with those that the log has recorded.
func checkRecordedReactions(ctx context.Context, f *preflight) error {
	if len(f.reactions) == 0 && !f.rules.RefuseRisks && !f.thorough {
		return nil
	}
	err := f.soon(ctx, func(ctx context.Context) error { return compareReactions(ctx, f) })
	if err != nil && !f.patient && ctx.Err() == nil { // a claim that can't be read must not prevent a restart
		return fmt.Errorf("%w: %w", errUnfinished, err)
	}
	return err
}

func compareReactions(ctx context.Context, f *preflight) error {
	tables, index := reactionIndex(ctx, f)
	source := reactioncheck.Source{Service: f.name, Log: f.log, Index: index, Quick: !f.patient}
	first, err := source.Read(ctx, f.set.First())
	if err != nil {
		return err
	}
	history, err := f.historyThrough(ctx, f.set.First(), math.MaxInt64)
	if err != nil {
		return err
	}
	release := reactionsOfRelease(f, tables, history)
	if err := release.CheckFit(ctx, first); err != nil {
		return err
	}
	// The other partitions differ only if an instance has ended between its first claims.
	for _, p := range f.partitions()[1:] {
		if !release.TakesOver && !f.thorough || f.found.Err() != nil || len(f.reactions) == 0 {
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
	if !f.rules.RefuseRisks && f.patient && !f.thorough { // a takeover does not wait for warnings
		return nil
	}
	if err := release.CheckNames(ctx, first); err != nil || !f.thorough {
		return err
	}
	return release.Describe(ctx, first, f.now())
}

// reactionIndex returns the tables that have most of the log, with their index. The index is nil if no tables
// can be used, such as before the applier has migrated them.
func reactionIndex(ctx context.Context, f *preflight) (*survey.Version, *records.Index) {
	tables := f.own
	if p := f.set.First(); f.serving != nil && f.serving.Marks[p] > tables.Marks[p] {
		tables = f.serving
	}
	if tables.Opened() && tables.Follows(f.log.LogID()) {
		if index, err := records.OpenIndex(ctx, sqltable.Standard(tables.DB), f.dialect, f.name); err == nil {
			return tables, index
		}
	}
	return tables, nil
}

func reactionsOfRelease(f *preflight, tables *survey.Version, history *fence.History) *reactioncheck.Release {
	release := &reactioncheck.Release{
		Ignored: f.program.Ignored, StableKeys: f.options.StableEffectKeys, Found: f.found,
		TakesOver: history.Standing(&f.terms) == fence.Raising, Original: tables.Record.OriginalReactions,
	}
	release.Dropped = tables.Record.Releases.Ignores
	release.Served = f.rules.RememberReleases && f.own.Record.Releases.Contains(f.metadata.Release(f.terms))
	release.NewKind = tables.Record.Format > 0 && slices.ContainsFunc(f.program.Kinds, func(k *model.Kind) bool {
		return tables.Record.Kinds[k.Header] == nil && f.own.Record.Kinds[k.Header] == nil
	})
	for _, r := range f.reactions {
		d := reactioncheck.Declared{
			Name: r.name, Header: records.NoHeader, Source: r.source, Delay: r.delay, Calendar: r.calendar,
			Effect: r.call != nil, FromNowOn: r.fromNowOn,
		}
		if r.cause != nil {
			d.Header = r.cause.Header
		}
		if r.timers != nil {
			d.Timers = r.timers.forReactor(f.environment)
		}
		d.NewIndex = r.fanOut != nil && !history.Current().Has(r.fanOut.index.Feature())
		release.Reactions = append(release.Reactions, d)
	}
	return release
}

// recheck compares the reactions with the log again before a takeover, and in edition 2 before new
// reactions begin. Open may not have finished, and another release may have recorded reactions since.
func (r *reactions) recheck(ctx context.Context, c candidate, raises bool) error {
	beginsLate := r != nil && r.AwaitServe
	switch {
	case beginsLate && raises:
		if err := r.PrepareStableKeys(ctx); err != nil {
			return err
		}
	case beginsLate:
		if hasNew, err := r.HasNew(ctx); err != nil || !hasNew {
			return err
		}
	case !raises || r == nil:
		return nil
	}
	again := startChecks{candidate: c, unfinished: []preflightCheck{checkRecordedReactions}}
	return again.finish(ctx)
}
