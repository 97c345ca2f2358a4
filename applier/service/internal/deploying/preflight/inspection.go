package preflight

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/waltz-log/waltz/applier/service/internal/applying/project"
	"github.com/waltz-log/waltz/applier/service/internal/declaring/model"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/findings"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/replay"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/samples"
	"github.com/waltz-log/waltz/applier/service/internal/deploying/survey"
	"github.com/waltz-log/waltz/internal/servicestate/fence"
	"github.com/waltz-log/waltz/internal/sql/schemaguard"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/waltz"
)

// inspection is a release, with what its databases and the log have before it starts.
type inspection struct {
	*Candidate
	decoder  *project.Decoder // reads transactions in any order, without a store
	own      *survey.Version  // of the program; never nil
	serving  *survey.Version  // own, another version, or nil if none is known to have served
	versions *survey.Survey
	fences   *survey.Fences
	pools    map[int]*sql.DB // by version
	scan     replay.Scan
	joined   readers
	sampled  map[*survey.Version]*samples.Report

	planning bool // checks may read the whole log
	patient  bool // checks wait for a log that is away

	found       *findings.List
	archiveAway bool // a check has waited for the archive without success
	corrected   bool // a sample shows that a new version gets other rows
	needsOwner  bool // the start creates or changes tables

	rebuildEvents int64 // that new tables have yet to apply
}

// inspect reads the databases. The caller closes the result, and uses it only until ctx ends.
func inspect(ctx context.Context, c *Candidate, now occasion) (_ *inspection, err error) {
	f := &inspection{Candidate: c, planning: now == inPlan, patient: now != atOpen, found: new(findings.List)}
	if f.pools, err = c.OpenVersions(ctx); err != nil {
		return nil, err
	}

	release := survey.Options{Service: c.Name, Version: c.Version, Dialect: c.Dialect, LogID: c.Log.LogID(), Partitions: c.Log.Partitions()}
	if f.versions, err = survey.Read(ctx, release, f.pools); err != nil {
		f.close()
		return nil, err
	}

	f.own = f.versions.Own
	f.serving = f.versions.Serving
	f.fences = f.versions.Fences(c.Name, c.Log)
	f.decoder = c.NewDecoder(func(t *waltz.Committed) (*fence.Terms, error) { return f.termsOf(ctx, t) })
	f.scan = replay.Scan{Memory: replay.Memory{BytesMax: c.ReplayBytesMax, Logger: c.Logger.Logger}, Log: c.Log, Recent: f.decoder.Recent}
	f.joined.functions = map[*survey.Version]*replay.Replay{}
	f.sampled = map[*survey.Version]*samples.Report{}
	return f, nil
}

func (f *inspection) close() {
	f.scan.Close()
	survey.Close(f.pools)
}

// errUnfinished means that a check needs a part of the log that is away. The instance starts, and repeats the check
// before it takes over.
var errUnfinished = errors.New("the log has not answered in time")

// logWait is how long a check of Open waits for the log.
const logWait = 2 * time.Second

// soon calls read, which reads the log. In Open, it returns errUnfinished if the log does not answer in time.
func (f *inspection) soon(ctx context.Context, read func(context.Context) error) error {
	if f.patient {
		return read(ctx)
	}
	limited, cancel := context.WithTimeout(ctx, logWait)
	defer cancel()
	err := read(limited)
	away := limited.Err() != nil || errors.Is(err, waltz.ErrUnavailable) || errors.Is(err, waltz.ErrTrimmed)
	if err != nil && away && ctx.Err() == nil {
		return fmt.Errorf("%w: %w", errUnfinished, err)
	}
	return err
}

// history returns the records of the fence in a partition. A plan gets all records, and Open those that the tables have.
func (f *inspection) history(ctx context.Context, p waltz.Partition) (*fence.History, error) {
	if f.planning {
		return f.historyThrough(ctx, p, math.MaxInt64)
	}
	return f.historyThrough(ctx, p, waltz.None)
}

func (f *inspection) historyThrough(ctx context.Context, p waltz.Partition, id waltz.ID) (h *fence.History, _ error) {
	err := f.soon(ctx, func(ctx context.Context) (err error) {
		h, err = f.fences.Through(ctx, p, id)
		return err
	})
	return h, err
}

// termsOf returns the terms under which a transaction was committed.
func (f *inspection) termsOf(ctx context.Context, c *waltz.Committed) (*fence.Terms, error) {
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
func (f *inspection) snapshot(ctx context.Context, v *survey.Version, read func(context.Context, model.View) error) error {
	begin := sqltable.BeginSnapshot
	if f.planning { // a plan or a verification reads whole tables
		begin = sqltable.BeginUntimedSnapshot
	}
	tx, err := begin(ctx, v.DB, f.Dialect)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }() // it has written nothing
	if err := read(ctx, model.View{SQL: f.Handle(tx), Dialect: f.Dialect}); err != nil {
		return err
	}
	return schemaguard.Confirm(ctx, sqltable.Standard(tx), f.Dialect)
}

// nextVersion returns the lowest Version above all versions that have tables.
func (f *inspection) nextVersion() int {
	highest := f.Version
	for _, v := range f.versions.All {
		highest = max(highest, v.Number)
	}
	return highest + 1
}

// checkOtherVersions names the versions with which the release can't be compared.
func checkOtherVersions(_ context.Context, f *inspection) error {
	for _, err := range f.versions.Skipped {
		f.found.Add(findings.Unchecked, findings.Service, f.Name, "the release is not compared with "+err.Error())
	}
	return nil
}

// servedBefore reports whether the release has served with these tables, so that its start is a restart or a rollback.
func (f *inspection) servedBefore() bool {
	return f.own.Record.Releases.Contains(f.Metadata.Release(f.Terms))
}
