package preflight

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/waltz-log/waltz/applier/service/internal/applying/project"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/edits"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/findings"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/replay"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/samples"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/survey"
	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/servicestate/fence"
	"github.com/waltz-log/waltz/internal/void"
	"github.com/waltz-log/waltz/waltz"
)

// checkFunctions looks for edited functions: in the samples, and for a plan also in a replay.
func checkFunctions(ctx context.Context, f *inspection) error {
	if f.planning {
		noteUncheckedFunctions(f)
	}
	if len(f.Program.Tables) == 0 && !f.planning {
		return nil
	}
	for _, v := range f.comparedVersions() {
		if err := f.compareFunctions(ctx, v); err != nil {
			return err
		}
	}
	return nil
}

// comparedVersions returns the versions with whose functions the program is compared.
func (f *inspection) comparedVersions() (all []*survey.Version) {
	if f.own.Opened() && f.own.Record.Version == f.Version {
		all = append(all, f.own)
	}
	if f.serving != nil && f.serving != f.own && (f.own.Record.Format == 0 || f.own.Record.Building) {
		all = append(all, f.serving)
	}
	return all
}

// checkWithdrawn tells a plan that the instance would stop at a transaction of a release that was rolled back. The
// tables lack such a transaction after a restore, or in a new database.
func checkWithdrawn(ctx context.Context, f *inspection) error {
	for _, p := range f.partitions() {
		h, err := f.history(ctx, p)
		if err != nil {
			return err
		}
		for i := 0; i+1 < len(h.Entries) && h.Current().Number <= f.Terms.Number; i++ {
			entry := &h.Entries[i]
			if entry.Number <= f.Terms.Number || entry.Version != f.Terms.Version {
				continue
			}
			for c, err := range f.Log.Read(ctx, p, max(entry.ID, f.own.Marks[p])+1, h.Entries[i+1].ID) {
				if err != nil {
					return err
				}
				if f.Program.ByHeader[c.Header] != nil && !f.scan.Voids.Has(&c) {
					f.found.Refuse(findings.Fence, f.Name, project.Superseded(&c, entry.Number))
					return nil
				}
			}
		}
	}
	return nil
}

func noteUncheckedFunctions(f *inspection) {
	for _, k := range f.Program.Kinds {
		if k.Apply != nil {
			f.found.Add(findings.Unchecked, findings.Function, k.Name, OwnSQLUnchecked(k))
		}
	}
	if f.serving != nil {
		f.found.Add(findings.Unchecked, findings.Function, f.Name,
			"decisions, and edits of a function or codec that change only future transactions: after such an edit, raise Options.Fence")
	}
}

// compareFunctions compares the program with the functions that have written a version.
func (f *inspection) compareFunctions(ctx context.Context, v *survey.Version) error {
	e := &edits.Evidence{Program: f.Program, Fence: f.Terms.Number, OwnVersion: f.Version, Version: v.Number, NextVersion: f.nextVersion(), Rebuild: v != f.own}
	err := f.soon(ctx, func(ctx context.Context) (err error) {
		if e.Rebuild {
			e.Samples, err = samples.CheckKeys(ctx, f.Functions(), &v.Record.Functions)
			return err
		}
		if e.Samples, err = f.checkSamples(ctx, v); err != nil || len(e.Samples.Edited) > 0 {
			return err
		}
		return f.checkUnapplied(ctx, e.Samples)
	})
	if err != nil {
		return err
	}
	if f.planning {
		if e.Replay, err = f.replayForPlan(ctx, v); err != nil {
			return err
		}
	}
	if f.planning || len(e.Samples.Edited)+len(e.Samples.Corrected) > 0 {
		e.History = f.highestHistory(ctx, v)
	}
	f.corrected = len(e.Samples.Edited)+len(e.Samples.Corrected) > 0
	e.Report(f.found)
	return nil
}

// highestHistory returns the history of the partition whose fence has been highest. Partitions differ after an
// interrupted takeover. Only remedies need the result, so the search ends at a partition that is away.
func (f *inspection) highestHistory(ctx context.Context, v *survey.Version) *fence.History {
	highest := &fence.History{Entries: []fence.Entry{{Terms: fence.Terms{Number: v.Record.Fence}}}}
	for i, p := range f.partitions() {
		h, err := f.history(ctx, p)
		if err != nil {
			break
		}
		if i == 0 || h.Highest() > highest.Highest() {
			highest = h
		}
	}
	return highest
}

// replayForPlan returns nil if a replay would say nothing about the functions.
func (f *inspection) replayForPlan(ctx context.Context, v *survey.Version) (result *replay.Result, err error) {
	reason := f.replayable(v)
	if reason == nil && slices.ContainsFunc(f.found.All, refusesDeclaration) {
		reason = fmt.Errorf("the declarations don't fit version %d: run the plan again after the edits", v.Number)
	}
	if reason != nil {
		f.found.Add(findings.Unchecked, findings.Function, f.Name, fmt.Sprint("the log was not replayed, because ", reason))
	} else if err = f.joinFunctions(ctx, v); err == nil {
		result, err = f.joined.functions[v].Finish(ctx)
	}
	if result == nil {
		return nil, err
	}
	for _, t := range result.Tables {
		for _, excuse := range slices.Sorted(maps.Keys(t.Excused)) {
			f.found.Add(findings.Unchecked, findings.Table, t.Name, ExcusedRows(t, excuse))
		}
	}
	return result, nil
}

// joinFunctions starts the replay of a version, unless it has started.
func (f *inspection) joinFunctions(ctx context.Context, v *survey.Version) (err error) {
	if f.joined.functions[v] != nil {
		return nil
	}

	o := f.replayOf(v)
	if !o.Rebuild {
		sampled, err := f.checkSamples(ctx, v)
		if err != nil {
			return err
		}
		o.Sampled = sampled.Matching
	}
	f.joined.functions[v], err = replay.Start(ctx, o)
	return err
}

// checkSamples runs the functions on the samples of a version, unless that has succeeded before.
func (f *inspection) checkSamples(ctx context.Context, v *survey.Version) (*samples.Report, error) {
	if report := f.sampled[v]; report != nil {
		return report, nil
	}

	report, err := samples.Check(ctx, f.Functions(), &v.Record.Functions)
	if err == nil {
		f.sampled[v] = report
	}
	return report, err
}

func refusesDeclaration(one findings.Finding) bool {
	return one.Level == findings.Refusal && (one.Part == findings.Kind || one.Part == findings.Field || one.Part == findings.Table)
}

// unappliedMax is how many transactions of a partition are read beyond the tables.
const unappliedMax = 64

// checkUnapplied covers an instance that was killed before it applied the first transaction of a kind. Such a kind
// has no sample, but the transaction's locks show which rows the function has named.
func (f *inspection) checkUnapplied(ctx context.Context, report *samples.Report) error {
	unused := func(k *model.Kind) bool {
		name, used := f.own.Record.Has(k.Header, "")
		return name != "" && !used && k.Write != nil
	}
	if f.own.Record.Building || !slices.ContainsFunc(f.Program.Kinds, unused) {
		return nil
	}
	partitions := f.partitions()[:f.UsedPartitions]
	const readersMax = 16
	found, err := parallel.Collect(ctx, len(partitions), readersMax, func(ctx context.Context, i int) ([]samples.Edit, error) {
		return f.unappliedEdit(ctx, partitions[i], unused)
	})
	report.Edited = slices.Concat(found...)
	return err
}

func (f *inspection) unappliedEdit(ctx context.Context, p waltz.Partition, wanted func(*model.Kind) bool) ([]samples.Edit, error) {
	mark := f.own.Marks[p]
	bounds, err := f.Log.Bounds(ctx, p)
	if err != nil || mark >= bounds.HighWaterMark || mark+1 < bounds.LocalStart {
		return nil, err
	}
	for c, err := range f.Log.Read(ctx, p, mark+1, mark+unappliedMax) {
		if err != nil {
			return nil, err
		}
		k := f.Program.ByHeader[c.Header]
		if k == nil || !wanted(k) || !f.Signature.Exact(&c) {
			continue
		}
		terms, err := f.termsOf(ctx, &c)
		if err != nil {
			return nil, err
		}
		function := replay.Function{Kind: k, Fence: terms.Number}
		parsed, err := replay.Parse(function, &c)
		edited := err == nil && terms.Number <= f.Terms.Number && len(parsed.Found.Unknown) == 0 && replay.OtherKeys(&c, parsed)
		if !edited {
			continue
		}

		isVoid, err := void.Declared(ctx, f.Log, &c)
		if err != nil {
			return nil, err
		}
		if !isVoid {
			return []samples.Edit{{Function: function, At: replay.Position{Partition: p, ID: c.ID}}}, nil
		}
	}
	return nil, nil
}
