package service

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/waltz-log/waltz/applier/service/internal/applying/project"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/deploy"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/findings"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/survey"
	"github.com/waltz-log/waltz/internal/servicestate/fence"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/waltz"
)

// preflightCheck adds what it finds out about a release to f.found. It writes nothing, and also runs after another
// check has refused the release. An error means that it could not check.
type preflightCheck func(ctx context.Context, f *preflight) error

// preflightChecks returns the checks of [Plan], which [Open] runs before its first write.
func preflightChecks() []preflightCheck {
	return []preflightCheck{
		checkOtherVersions,
		checkDeclarations,
		checkSuccession,
		checkPlacement,
		checkIndexes,
		checkStanding,
		checkReaders,
		checkLockout,
		checkReturn,
		checkEmptyDatabase,
		checkUnusedKinds,
		checkSchedules,
		checkRecordedReactions,
		checkNullTypes,
		checkServerZone,
		checkSkippedKinds,
		checkObserved,
		checkReports,
		checkFunctions,
		checkWithdrawn,
		checkRestore,
		checkSubjects,
		checkOtherSets,
		nameLimits,
	}
}

// candidate is a release that is to be checked.
type candidate struct {
	*environment
	options   *Options
	reactions []*reaction
	metadata  *deploy.Metadata // remembers its searches in the log for the start
}

// preflight is a release, with what its databases and the log have before it starts.
type preflight struct {
	candidate
	terms    fence.Terms // of the program
	dialect  sqldialect.Dialect
	decoder  *project.Decoder // reads transactions in any order, without a store
	own      *survey.Version  // of the program; never nil
	serving  *survey.Version  // own, another version, or nil if none is known to have served
	versions *survey.Survey
	fences   *survey.Fences
	pools    map[int]*sql.DB // by version

	thorough bool // for a plan: checks may read the whole log
	patient  bool // checks wait for a log that is away

	found       *findings.List
	archiveAway bool // a check has waited for the archive without success
	needsOwner  bool // the start creates or changes tables
}

// newPreflight reads the databases. The caller closes the result, and uses it only until ctx ends.
func newPreflight(ctx context.Context, c candidate) (_ *preflight, err error) {
	o := c.options
	f := &preflight{candidate: c, terms: newTerms(o, c.program), dialect: o.Database.dialect(), found: &findings.List{Rules: o.rules}}
	if f.pools, err = existingVersions(ctx, o); err != nil {
		return nil, err
	}
	release := survey.Options{Service: o.Name, Version: o.Version, Dialect: f.dialect, LogID: c.log.LogID(), Partitions: c.partitioner.Count}
	if f.versions, err = survey.Read(ctx, release, f.pools); err != nil {
		f.close()
		return nil, err
	}
	f.own = f.versions.Own
	f.serving = f.versions.Serving
	f.fences = f.versions.Fences(o.Name, c.log)
	f.decoder = c.newDecoder(o, func(t *waltz.Committed) (*fence.Terms, error) { return f.termsOf(ctx, t) })
	return f, nil
}

func (f *preflight) close() { closePools(f.pools) }

// run runs checks, and returns those that could not be finished.
func (f *preflight) run(ctx context.Context, checks []preflightCheck) (unfinished []preflightCheck, _ error) {
	for _, check := range checks {
		switch err := check(ctx, f); {
		case err == nil:
		case errors.Is(err, errUnfinished):
			unfinished = append(unfinished, check)
		case f.found.Err() != nil && ctx.Err() == nil: // the verdict is known, and may be the cause
			f.found.Add(findings.Unchecked, findings.Service, f.name, "a check has failed, so run the plan again after the edits: "+err.Error())
		case !f.rules.CompleteChecks && !f.patient && ctx.Err() == nil: // the start itself fails for what it needs
			unfinished = append(unfinished, check)
			f.logger.Warn(uncheckedRelease, "error", err)
		default:
			return nil, err
		}
	}
	return unfinished, nil
}

const uncheckedRelease = "a check of the release could not be finished, and edition 1 continues without it"

// errUnfinished means that a check needs a part of the log that is away. The instance starts, and repeats the check
// before it takes over.
var errUnfinished = errors.New("the log has not answered in time")

// preflightWait is how long a check of Open waits for the log.
const preflightWait = 2 * time.Second

// soon calls read, which reads the log. In Open, it returns errUnfinished if the log does not answer in time.
func (f *preflight) soon(ctx context.Context, read func(context.Context) error) error {
	if f.patient {
		return read(ctx)
	}
	limited, cancel := context.WithTimeout(ctx, preflightWait)
	defer cancel()
	err := read(limited)
	away := limited.Err() != nil || errors.Is(err, waltz.ErrUnavailable) || errors.Is(err, waltz.ErrTrimmed)
	if err != nil && away && ctx.Err() == nil {
		return fmt.Errorf("%w: %w", errUnfinished, err)
	}
	return err
}

// history returns the records of the fence in a partition. A plan gets all records, and Open those that the tables have.
func (f *preflight) history(ctx context.Context, p waltz.Partition) (*fence.History, error) {
	if f.thorough {
		return f.historyThrough(ctx, p, math.MaxInt64)
	}
	return f.historyThrough(ctx, p, waltz.None)
}

func (f *preflight) historyThrough(ctx context.Context, p waltz.Partition, id waltz.ID) (h *fence.History, _ error) {
	err := f.soon(ctx, func(ctx context.Context) (err error) {
		h, err = f.fences.Through(ctx, p, id)
		return err
	})
	return h, err
}

// termsOf returns the terms under which a transaction was committed.
func (f *preflight) termsOf(ctx context.Context, c *waltz.Committed) (*fence.Terms, error) {
	if terms := f.fences.Observe(c); terms != nil {
		return terms, nil
	}
	h, err := f.historyThrough(ctx, c.Partition, c.ID)
	if err != nil {
		return nil, err
	}
	return h.At(c.ID), nil
}

// snapshot calls read with a read-only snapshot of a version, whose DB must not be nil.
func (f *preflight) snapshot(ctx context.Context, v *survey.Version, read func(context.Context, model.View) error) error {
	tx, err := sqltable.BeginSnapshot(ctx, v.DB, f.dialect)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }() // it has written nothing
	return read(ctx, model.View{SQL: Standard(tx), Dialect: f.dialect})
}

// nextVersion returns the lowest Version above all versions that have tables.
func (f *preflight) nextVersion() int {
	highest := f.options.Version
	for _, v := range f.versions.All {
		highest = max(highest, v.Number)
	}
	return highest + 1
}

// checkOtherVersions names the versions with which the release can't be compared.
func checkOtherVersions(_ context.Context, f *preflight) error {
	for _, err := range f.versions.Skipped {
		f.found.Add(findings.Unchecked, findings.Service, f.name, "the release is not compared with "+err.Error())
	}
	return nil
}
