package preflight

import (
	"context"
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/applier/service/internal/deploying/findings"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/reactioncheck"
	"github.com/waltz-log/waltz/internal/base/partset"
	"github.com/waltz-log/waltz/internal/base/xslices"
	records "github.com/waltz-log/waltz/internal/servicestate/reaction"
	"github.com/waltz-log/waltz/waltz"
)

// checkRestore tells a plan what a start in a restored log does. An instance finds that out when its reactions begin.
func checkRestore(ctx context.Context, f *inspection) error {
	limited, cancel := context.WithTimeout(ctx, logWait)
	defer cancel()
	ancestors, err := f.Log.Ancestors(limited) // without an answer, the claims tell
	movedFrom, ancestors := records.SplitMoves(ancestors)
	if f.own.Opened() && slices.ContainsFunc(ancestors, func(a waltz.Ancestor) bool { return f.own.Follows(a.LogID) }) {
		f.found.Add(findings.Warning, findings.Service, f.Name, "the database follows a log from which this log was restored, "+
			"and can't return to that log after a start here: for a trial restore, use a copy of the database or an empty one")
	}
	if len(f.Reactions) == 0 || err == nil && len(ancestors) == 0 {
		return nil
	}
	_, index := reactionIndex(ctx, f)
	source := reactioncheck.Source{Service: f.Name, Log: f.Log, Index: index, LogIDs: append(movedFrom, f.Log.LogID())}
	hold, err := source.FindHold(ctx, xslices.Map(f.Reactions, func(r Reaction) reactioncheck.Declared { return r.Declared }), f.partitions())
	if len(ancestors) > 0 {
		for _, r := range f.Reactions {
			hold.NoteNew(r.Source)
		}
	}
	if err == nil && hold.Applies() {
		f.found.Add(findings.Warning, findings.Service, f.Name, "the log was restored, so the reactions are held. Unless this is a trial, start the service, "+
			"compare the open tasks with what providers have done, and run: "+records.ResumeCommand)
	}
	return err
}

// checkSubjects warns of subjects that the operator's commands can't read.
func checkSubjects(_ context.Context, f *inspection) error {
	for _, r := range f.Reactions {
		if r.OpaqueSubject {
			f.found.Add(findings.Warning, findings.Reaction, r.Name, fmt.Sprintf("the subject of the reaction %s is no field in JSON data of the kind %s, "+
				"so waltz reaction can't find its tasks by --subject: choose such a field if operators need that", r.Name, f.Program.ByHeader[r.Header].Name))
		}
	}
	return nil
}

// checkOtherSets names the partitions that other databases must have. No database knows the others.
func checkOtherSets(_ context.Context, f *inspection) error {
	if others := slices.DeleteFunc(partset.All(f.Log.Partitions()), f.Set.Has); len(others) > 0 {
		f.found.Add(findings.Unchecked, findings.Service, f.Name, fmt.Sprintf("this database lacks %s: unless another database has each, nobody applies it or runs its reactions", others))
	}
	return nil
}
