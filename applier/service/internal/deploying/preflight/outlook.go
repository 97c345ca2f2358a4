package preflight

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/findings"
	"github.com/waltz-log/waltz/internal/servicestate/fence"
	"github.com/waltz-log/waltz/internal/servicestate/release"
	"github.com/waltz-log/waltz/internal/sql/columnlist"
)

// The values of [OldInstances.Fate] and [Rollback.Way].
const (
	OutlookNone    = "none"
	OutlookUnknown = "unknown"
	FateContinue   = "continue"
	FateFirstUse   = "stop_at_first_use"
	FateFenced     = "fenced"
	WayRestart     = "restart"
	WayCommand     = "command"
)

// outlook says what an accepted release does to the release that serves, and how to go back.
func (f *inspection) outlook(ctx context.Context) (old OldInstances, back Rollback, _ error) {
	standing, history, err := f.worstStanding(ctx)
	if err != nil {
		return old, back, err
	}
	if f.serving == nil {
		elsewhere := f.Version > 1 && (f.OwnDatabase || len(f.versions.All) > 0)
		if !elsewhere && len(f.versions.Skipped)+len(history.Entries) == 0 {
			return OldInstances{Fate: OutlookNone}, Rollback{Way: OutlookNone}, nil
		}
		old.Fate = OutlookUnknown
		if standing == fence.Raising {
			old.Fate = FateFenced
		}
		return old, Rollback{Way: OutlookUnknown, Reason: "the plan has found no tables that serve on this log"}, nil
	}
	way, err := f.wayBack(ctx)
	if err != nil {
		return old, back, err
	}
	back = Rollback{Way: WayRestart, Command: way.command, Until: way.until}
	if way.command != nil {
		back.Way = WayCommand
	}
	if !way.known {
		back.Until = f.newParts()
		back.Reason = "the serving release has not recorded what it declares, so it may lack more"
		if way.command != nil {
			back.Reason += ", and the command will ask for --force"
		}
	} else if f.isNewVersion() {
		back.Reason = fmt.Sprintf("keep the tables of version %d", f.serving.Number)
	} else if f.serving == f.own {
		serving := fence.Terms{Number: history.Current().Number, Version: f.own.Number}
		back.Reason = release.RebuildWarning(&serving, &f.Terms, f.Terms.Number+1)
	}
	switch {
	case standing == fence.Raising:
		old.Fate = FateFenced
	case len(back.Until) > 0:
		old = OldInstances{Fate: FateFirstUse, FirstUse: back.Until}
	default:
		old.Fate = FateContinue
	}
	return old, back, nil
}

// newParts names the kinds, fields and columns that the deploy metadata of the serving version lacks.
func (f *inspection) newParts() (all []string) {
	record := f.serving.Record
	if record.Format == 0 { // the tables are older than deploy metadata
		return nil
	}
	for _, p := range f.Metadata.Parts() {
		kind := record.Kinds[p.Kind]
		table := record.Tables[p.Table]
		switch {
		case p.Sort == release.Kind && !kind.Declares(""),
			p.Sort == release.Field && kind.Declares("") && !kind.Declares(p.Name),
			p.Sort == release.Column && f.serving == f.own && table != nil && !columnlist.Has(table.Columns, p.Name):
			all = append(all, p.String())
		}
	}
	slices.Sort(all)
	return all
}

// checkLockout looks for changes that lock the serving release out as soon as this release applies the log. If this
// release had to fill an index first, nobody would serve meanwhile, and it could not be abandoned.
func checkLockout(ctx context.Context, f *inspection) error {
	fills := slices.ContainsFunc(f.found.All, func(c findings.Finding) bool { return c.Part == findings.Index && c.Action == findings.Fill })
	if f.serving != f.own || f.found.Err() != nil {
		return nil //nolint:nilerr // the findings have the refusal
	}
	parts, err := f.usedByApplying()
	f.Metadata.Displaces = len(parts) > 0
	f.Metadata.Restarts = len(parts) == 0 && f.servedBefore()
	if fills {
		for _, c := range f.Metadata.FirstUses {
			parts = append(parts, "the column "+c.String())
		}
	}
	if err != nil || len(parts) == 0 || !fills && !f.planning {
		return err
	}
	// A restored database may lack an index with which the release has served already.
	history, err := f.historyThrough(ctx, f.Set.First(), math.MaxInt64)
	if err != nil {
		return err
	}
	text := "other programs' transactions, even those of the serving release, can be the first use of " + strings.Join(parts, ", ")
	if fills && history.Standing(&f.Terms) == fence.Raising {
		f.found.Refuse(findings.Service, f.Name, fmt.Errorf("%s, and nobody would serve until the new index is filled: add the index in a release of its own", text))
	} else if f.planning {
		f.found.Add(findings.Warning, findings.Service, f.Name, text+": start enough new instances for the whole load; or raise Version, which leaves the old tables alone")
	}
	return nil
}

// usedByApplying names what the last release lacks or needs, and this release uses without any decision of its own.
func (f *inspection) usedByApplying() ([]string, error) {
	record := f.own.Record
	usage, err := release.ReadUsage(record.String())
	if err != nil || len(usage.Releases) == 0 {
		return nil, err
	}
	parts := slices.DeleteFunc(f.Metadata.Parts(), func(p release.Part) bool {
		_, used := record.Has(p.Kind, "")
		followed := p.Followed && (p.Sort == release.Kind || p.Sort == release.Field)
		return !followed && p.Sort != release.Layout && (p.Sort != release.Change || !used)
	})
	last := usage.Releases[len(usage.Releases)-1]
	return slices.Sorted(slices.Values(last.Until(f.Metadata.Release(f.Terms), parts, usage))), nil
}

// checkEmptyDatabase warns if the log knows the service and the database does not, as with a wrong address.
func checkEmptyDatabase(ctx context.Context, f *inspection) error {
	if f.serving != nil || f.OwnDatabase {
		return nil
	}
	history, err := f.history(ctx, f.Set.First())
	if err == nil && len(history.Entries) > 0 {
		f.found.Add(findings.Warning, findings.Service, f.Name, "the service has run on this log, but not with this database, so all tables are built anew: "+
			"unless you are restoring, check the database's address, which stays the same for all versions")
	}
	return err
}

// nameLimits names what no check can see.
func nameLimits(ctx context.Context, f *inspection) error {
	if slices.ContainsFunc(f.Program.Tables, func(t *model.Table) bool { return len(t.Custom) > 0 }) {
		f.found.Add(findings.Unchecked, findings.Service, f.Name, "whether the database accepts a new SQLIndex, and has the extensions for it, which migrate shows")
	}

	const unpublished = "what sinks, programs with transaction contexts, and services before Waltz 0.6.0 need"
	if f.serving == nil {
		kinds, err := f.Log.Kinds(ctx)
		if len(kinds) > 0 {
			f.found.Add(findings.Unchecked, findings.Service, f.Name, unpublished)
		}
		return err
	}
	f.found.Add(findings.Unchecked, findings.Service, f.Name, "whether a field has changed its meaning, and "+unpublished)
	if slices.ContainsFunc(f.found.All, func(c findings.Finding) bool { return c.Part == findings.Report && c.Level == findings.Change }) {
		f.found.Add(findings.Unchecked, findings.Service, f.Name, "whether a report's SELECT fails for some rows, which shows when the report is filled")
	}
	ownSQL := false
	for _, k := range f.Program.Kinds {
		ownSQL = ownSQL || k.Apply != nil
		if k.Shape.HasDecoder {
			f.found.Add(findings.Unchecked, findings.Kind, k.Name, fmt.Sprintf("whether a codec or a MarshalJSON method of the kind %q writes something new", k.Name))
		}
	}
	if ownSQL && len(f.Statements) == 0 {
		f.found.Add(findings.Unchecked, findings.Table, f.Name, "whether your migrations fill what they add, as the earlier transactions would have")
	}
	return nil
}
