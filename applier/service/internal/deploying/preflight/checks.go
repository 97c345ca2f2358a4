// Package preflight checks a release before it has any effect. One table lists all checks. [Plan] and the
// [Start] of an instance both run it, so they give the same verdict. No check changes the log's transactions or the tables.
package preflight

import (
	"context"
	"errors"
	"slices"

	"github.com/waltz-log/waltz/applier/service/internal/deploying/findings"
)

// occasion is a set of moments at which checks run.
type occasion int

const (
	inPlan         occasion = 1 << iota // a check may read the whole log
	atOpen                              // before the first write; a check waits only briefly for the log
	beforeServing                       // before the first decision of an instance that stops no other release
	beforeTakeover                      // before the first step that stops the serving release
)

// check is a row of the table. It has either the function stored or the function running.
type check struct {
	name string
	when occasion

	// stored reads the databases and the log, and adds its results to f.found. It also runs after another check
	// has refused the release. An error means that it could not check.
	stored func(ctx context.Context, f *inspection) error
	// decisive means that the later checks would mislead after a refusal.
	decisive bool

	// running examines an open instance. It refuses the release with a *model.Stop. After any other error, it is
	// called again. Before a takeover it must not wait for the applier, which may not run yet.
	running func(ctx context.Context, c *openInstance) error
}

// checksFor returns the checks of an occasion. Their order matters, because a check may read earlier findings.
func checksFor(now occasion) []check {
	all := []check{
		{name: "row security", when: inPlan | atOpen, stored: checkRowSecurity, decisive: true},
		{name: "log and database", when: inPlan, stored: checkSite, decisive: true},
		{name: "other versions", when: inPlan, stored: checkOtherVersions},
		{name: "discards", when: inPlan | atOpen, stored: checkDiscards},
		{name: "void transactions", when: inPlan, stored: findVoids},
		{name: "one read of the log", when: inPlan, stored: shareScan},
		{name: "declarations", when: inPlan | atOpen, stored: checkDeclarations},
		{name: "prefixes", when: inPlan | atOpen, stored: checkPrefixes},
		{name: "succession", when: inPlan | atOpen, stored: checkSuccession},
		{name: "placement", when: inPlan | atOpen, stored: checkPlacement},
		{name: "indexes", when: inPlan | atOpen, stored: checkIndexes},
		{name: "fence", when: inPlan | atOpen, stored: checkStanding},
		{name: "SQL readers", when: inPlan | atOpen, stored: checkReaders},
		{name: "lockout", when: inPlan | atOpen, stored: checkLockout},
		{name: "rollback", when: inPlan, stored: checkReturn},
		{name: "empty database", when: inPlan, stored: checkEmptyDatabase},
		{name: "unused kinds", when: inPlan, stored: checkUnusedKinds},
		{name: "schedules", when: inPlan | atOpen, stored: checkSchedules},
		{name: "reactions", when: inPlan | atOpen, stored: checkRecordedReactions},
		{name: "null types", when: inPlan | atOpen, stored: checkNullTypes},
		{name: "text for people", when: inPlan | atOpen, stored: checkHumanText},
		{name: "time zone", when: inPlan | atOpen, stored: checkServerZone},
		{name: "skipped kinds", when: inPlan | atOpen, stored: checkSkippedKinds},
		{name: "routes", when: inPlan | atOpen, stored: checkObserved},
		{name: "reports", when: inPlan | atOpen, stored: checkReports},
		{name: "functions", when: inPlan | atOpen, stored: checkFunctions},
		{name: "changes by hand", when: inPlan, stored: checkChangesByHand},
		{name: "indexes and grants by hand", when: inPlan, stored: checkAdditions},
		{name: "other services", when: inPlan | atOpen, stored: checkOtherServices},
		{name: "followed kinds", when: inPlan | atOpen, stored: checkFollowed},
		{name: "committed kinds", when: inPlan, stored: checkCommits},
		{name: "other databases", when: inPlan | atOpen, stored: checkOtherDatabases},
		{name: "FromNowOn elsewhere", when: inPlan, stored: checkFromNowOn},
		{name: "other copies", when: inPlan, stored: checkCopies},
		{name: "keys of personal data", when: inPlan | atOpen, stored: checkKeys},
		{name: "withdrawn releases", when: inPlan, stored: checkWithdrawn},
		{name: "restore", when: inPlan, stored: checkRestore},
		{name: "subjects", when: inPlan | atOpen, stored: checkSubjects},
		{name: "other sets", when: inPlan, stored: checkOtherSets},
		{name: "rebuild", when: inPlan, stored: checkRebuild},
		{name: "dead letters", when: inPlan, stored: checkOpenLetters},
		{name: "size of the rebuild", when: inPlan, stored: describeRebuild},
		{name: "limits", when: inPlan, stored: nameLimits},

		{name: "retention", when: beforeTakeover, running: checkRetention},
		{name: "unfinished checks", when: beforeServing | beforeTakeover, running: finishChecks},
		{name: "readable reports", when: beforeServing | beforeTakeover, running: checkReadable},
		{name: "discards since Open", when: beforeServing | beforeTakeover, running: recheckDiscards},
		{name: "snapshots", when: beforeTakeover, running: checkSnapshots},
		{name: "privileges", when: beforeServing | beforeTakeover, running: checkWritable},
		{name: "reactions since Open", when: beforeServing | beforeTakeover, running: recheckReactions},
		{name: "erasures since Open", when: beforeServing | beforeTakeover, running: recheckKeys},
	}
	return slices.DeleteFunc(all, func(c check) bool { return c.when&now == 0 })
}

// run runs checks of stored data, and returns those that could not be finished.
func (f *inspection) run(ctx context.Context, checks []check) (unfinished []check, _ error) {
	for _, one := range checks {
		switch err := one.stored(ctx, f); {
		case err == nil:
		case errors.Is(err, errUnfinished):
			unfinished = append(unfinished, one)
		case f.found.Err() != nil && ctx.Err() == nil: // the verdict is known, and may be the cause
			f.found.Add(findings.Unchecked, findings.Service, f.Name, "a check has failed, so run the plan again after the edits: "+err.Error())
		default:
			return nil, err
		}

		if refused := f.found.Err() != nil; refused && one.decisive {
			break
		}
	}
	return unfinished, nil
}
