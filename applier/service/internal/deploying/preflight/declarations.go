package preflight

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/backfill"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/deploy"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/findings"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/survey"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/takeover"
	"github.com/waltz-log/waltz/internal/servicestate/fence"
	"github.com/waltz-log/waltz/waltz"
)

func (f *inspection) preview() deploy.Preview {
	return deploy.Preview{Site: f.Site(f.decoder), Versions: f.versions, NextVersion: f.nextVersion(), Found: f.found, Thorough: f.planning, Saw: f.scan.Offer}
}

// isNewVersion reports whether the release has a higher Version than the release that serves.
func (f *inspection) isNewVersion() bool { return f.serving != nil && f.serving.Number < f.own.Number }

// checkDeclarations compares the program with the deploy metadata and the tables of its version.
func checkDeclarations(ctx context.Context, f *inspection) error {
	preview := f.preview()
	preview.OtherDatabase = f.otherDatabase(ctx)
	changes, err := f.Metadata.Preview(ctx, preview)
	f.needsOwner = f.needsOwner || changes
	return err
}

// checkUnusedKinds warns, in a plan, of a kind that the program lacks, and that the log may get at any moment.
func checkUnusedKinds(_ context.Context, f *inspection) error {
	if f.serving == nil {
		return nil
	}
	record := f.serving.Record
	for _, header := range slices.Sorted(maps.Keys(record.Kinds)) {
		name, used := record.Has(header, "")
		if !used && record.Kinds[header].Declares("") && f.Program.ByHeader[header] == nil && !f.Program.Ignored[header] {
			const text = "the kind %q is missing, and this build stops if a running release appends that kind: if the kind was renamed, keep its old name"
			f.found.Add(findings.Warning, findings.Kind, name, fmt.Sprintf(text, name))
		}
	}
	return nil
}

// checkSuccession compares a new version with the version that serves. A plan also compares an old version with the
// later versions, whose transactions it would have to apply.
func checkSuccession(ctx context.Context, f *inspection) error {
	for _, other := range f.versions.All {
		later := f.planning && other.Number > f.own.Number && other.Follows(f.Log.LogID())
		if !later && (other != f.serving || !f.isNewVersion()) {
			continue
		}
		err := f.soon(ctx, func(ctx context.Context) error { return f.Metadata.CompareWith(ctx, other, f.preview()) })
		if err != nil {
			return err
		}
	}
	return nil
}

// checkPlacement reads the transactions that the deploy metadata names as samples. These show whether the
// program decodes and places transactions as its predecessors did.
func checkPlacement(ctx context.Context, f *inspection) error {
	if f.found.Err() != nil { // a refusal of the declarations names the cause better
		return nil //nolint:nilerr // the findings have the refusal
	}
	from := f.own
	if f.isNewVersion() {
		from = f.serving
	}
	ids := f.firstTransactions(from)
	return f.soon(ctx, func(ctx context.Context) error {
		for _, p := range slices.Sorted(maps.Keys(ids)) {
			all, err := f.fetchSamples(ctx, p, slices.Compact(slices.Sorted(slices.Values(ids[p]))))
			if ctx.Err() != nil || errors.Is(err, waltz.ErrUnavailable) {
				return errors.Join(err, ctx.Err())
			}
			if err != nil { // the log has lost them
				f.found.Add(findings.Unchecked, findings.Service, f.Name, fmt.Sprintf("the placement of rows in partition %d: %v", p, err))
			}
			for _, c := range all {
				_, err := f.decoder.Understand(c)
				if reason, stops := errors.AsType[*model.Stop](err); stops {
					f.found.Refuse(findings.Kind, from.Record.Kinds[c.Header].Name, f.decoder.Named(reason))
					return nil
				}
				if err != nil {
					return err
				}
			}
		}
		return nil
	})
}

// fetchSamples reads transactions, and gives up on an archive that does not answer. Only a plan waits for it.
func (f *inspection) fetchSamples(ctx context.Context, p waltz.Partition, ids []waltz.ID) ([]waltz.Committed, error) {
	bounds, err := f.Log.Bounds(ctx, p)
	if err != nil {
		return nil, err
	}
	local, _ := slices.BinarySearch(ids, bounds.LocalStart)
	if local == 0 || f.planning {
		return f.Log.Fetch(ctx, p, ids)
	}
	if !f.archiveAway {
		limited, cancel := context.WithTimeout(ctx, 2*logWait)
		defer cancel()
		all, err := f.Log.Fetch(limited, p, ids)
		if err == nil || ctx.Err() != nil {
			return all, err
		}
		f.archiveAway = limited.Err() != nil
		f.Logger.Warn("the placement of rows is not compared with the transactions in the log's archive", "error", err)
	}
	return f.Log.Fetch(ctx, p, ids[local:])
}

func (f *inspection) firstTransactions(v *survey.Version) map[waltz.Partition][]waltz.ID {
	ids := map[waltz.Partition][]waltz.ID{}
	for header, k := range v.Record.Kinds {
		if f.Program.Ignored[header] {
			continue
		}
		for p, id := range k.Samples {
			if !f.Set.Has(p) || int(p) >= len(f.own.Marks) {
				continue
			}
			// Tables stop at a kind that the program lacks, unless they have passed the transaction.
			if passed := v == f.own || id <= f.own.Marks[p]; !passed || f.Program.ByHeader[header] != nil {
				ids[p] = append(ids[p], id)
			}
		}
	}
	return ids
}

// checkIndexes compares the indexes that decisions read with their entries.
func checkIndexes(ctx context.Context, f *inspection) error {
	if f.own.Record.Format == 0 || len(f.Program.Indexes())+len(f.own.Record.Guarded()) == 0 {
		return nil
	}
	preview := backfill.Preview{
		Program: f.Program, Build: f.Metadata.IndexBuild(), NextVersion: f.nextVersion(), Thorough: f.planning, Found: f.found, Logger: f.Logger.Logger,
	}
	return f.snapshot(ctx, f.own, func(ctx context.Context, v model.View) error {
		record, err := f.Metadata.Read(ctx, v)
		if err != nil {
			return err
		}
		return f.found.Collect(preview.Run(ctx, v, record))
	})
}

// checkStanding refuses a release that the fence would not admit. Open lets an old release start and wait, because
// an operator may be about to roll back.
func checkStanding(ctx context.Context, f *inspection) error {
	removed := backfill.Removed(f.Program, f.own.Record)
	building := f.isNewVersion() && (f.own.Record.Building || !f.own.Opened())
	if !f.planning && len(removed) == 0 && !building {
		return nil
	}
	standing, h, err := f.worstStanding(ctx)
	if err != nil || standing != fence.Fenced {
		return err
	}
	edit := findings.Edit{Fence: h.Highest() + 1}
	for _, had := range removed {
		f.found.Refuse(findings.Index, had.Name, findings.WithEdit(backfill.Lacks(f.Program, had), edit))
	}
	f.found.Refuse(findings.Fence, f.Name, findings.WithEdit(takeover.Refusal(f.Terms, h), edit))
	return nil
}

// worstStanding returns the worst standing of the program in any partition, and that partition's history.
func (f *inspection) worstStanding(ctx context.Context) (worst fence.Standing, in *fence.History, _ error) {
	for _, p := range f.partitions() {
		h, err := f.history(ctx, p)
		if err != nil {
			return worst, nil, err
		}
		if standing := h.Standing(&f.Terms); in == nil || standing > worst || standing == worst && h.Highest() > in.Highest() {
			worst = standing
			in = h
		}
	}
	return worst, in, nil
}

// checkPrefixes warns of arguments of Ignore that were meant as prefixes.
func checkPrefixes(_ context.Context, f *inspection) error {
	for _, text := range f.Program.Misspelled {
		f.found.Add(findings.Warning, findings.Service, f.Name, text)
	}
	return nil
}
