package servicedb

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/logscan"
	"github.com/waltz-log/waltz/internal/ops/viewdb"
	"github.com/waltz-log/waltz/internal/servicestate/contract"
	"github.com/waltz-log/waltz/internal/servicestate/fence"
	"github.com/waltz-log/waltz/internal/servicestate/horizon"
	"github.com/waltz-log/waltz/internal/servicestate/release"
	"github.com/waltz-log/waltz/internal/sql/sqltable"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
	"github.com/waltz-log/waltz/waltz"
)

// versionState is a version as it is during a move.
type versionState struct {
	Version
	usage *release.Usage // covers at least the transactions up to the marks
}

type versionStates []*versionState

// readVersions reads the marks and the metadata again. With settled, it waits for an instance that is
// recording the first value of a column.
func (f *Fence) readVersions(ctx context.Context, settled bool) (all versionStates, _ error) {
	for _, version := range f.Versions {
		if version.Place.Address == "" || version.Kinds == nil { // it is gone, or has no metadata
			continue
		}
		v := &versionState{Version: version}
		limited, cancel := f.Limit(ctx)
		err := viewdb.With(v.Place.Address, func(db viewdb.DB) error { return v.read(limited, db, settled) })
		cancel()
		if err != nil {
			return nil, fmt.Errorf("read version %d: %w", version.Version, err)
		}
		all = append(all, v)
	}
	return all, nil
}

func (v *versionState) read(ctx context.Context, db viewdb.DB, settled bool) error {
	if settled {
		// A user who may only read can still move the fence, so a failure leaves only this wait out.
		_ = sqltable.InTransaction(ctx, db.Pool, func(tx sqltable.Conn) error {
			return viewstate.On(tx, db.Dialect).LockMetadata(ctx, v.Service)
		})
	}
	var metadata string
	err := db.Snapshot(ctx, func(state viewstate.Store) (err error) {
		if v.Marks, err = state.Marks(ctx, viewstate.Service(v.Service)); err != nil {
			return err
		}
		metadata, err = state.Metadata(ctx, v.Service)
		return err
	})
	if err == nil {
		v.usage, err = release.ReadUsage(metadata)
	}
	return err
}

func (v *versionState) mark(p waltz.Partition) waltz.ID {
	for _, m := range v.Marks {
		if m.Partition == p {
			return m.HighWaterMark
		}
	}
	return waltz.None
}

func (v *versionState) openLetters() (open int) {
	for _, m := range v.Marks {
		open += m.Open
	}
	return open
}

// admitted returns the recorded releases that decide under some terms, the latest last.
func (all versionStates) admitted(t *fence.Terms) (releases release.List) {
	for _, v := range all {
		releases = append(releases, v.usage.Releases.Admitted(t)...)
	}
	return releases
}

// obstacles returns why a release can no longer start or follow the log.
func (all versionStates) obstacles(r *release.Release) []string {
	return r.Obstacles(xslices.Map(all, func(v *versionState) *release.Usage { return v.usage })...)
}

func (all versionStates) of(r *release.Release) *versionState {
	return xslices.Find(all, func(v *versionState) bool { return slices.Contains(v.usage.Releases, r) })
}

// admission checks whether a release can serve after a move.
type admission struct {
	*Fence
	from, to fence.Terms
	strict   bool // an obstacle refuses the move
	moved    bool

	versions versionStates
	others   verdict // on the agreement with the log's other services
}

// askOthers sets a.others. Unreachable metadata must not prevent a rollback.
func (a *admission) askOthers(ctx context.Context) {
	ctx, cancel := a.Limit(ctx)
	defer cancel()

	if catalog, err := contract.Load(ctx, a.Log); err == nil {
		a.others.obstacles = xslices.Map(catalog.Rollback(a.Versions[0].Service, &a.to), contract.Conflict.String)
		s := catalog.Entry(a.Versions[0].Service)
		if slices.ContainsFunc(s.Databases, func(d *contract.Database) bool { return len(s.Peers(d)) > 0 }) {
			a.others.warnings = []string{"the service has " + xslices.Join(s.Databases, ", and ", (*contract.Database).String) + ": " + contract.RollbackEverywhere}
		}
	} else if !errors.Is(err, errors.ErrUnsupported) {
		a.others.warnings = []string{"the release was not checked against the other services: " + err.Error()}
	}
}

// verdict is what an admission has found out about one release.
type verdict struct {
	obstacles, warnings []string
	passing             bool // the obstacle ends when the tables have caught up
}

// applyPoll is how often the marks are read while the tables catch up.
const applyPoll = 20 * time.Millisecond

// run returns warnings, or a [*RefusedError].
func (a *admission) run(ctx context.Context) ([]string, error) {
	for deadline := time.Now().Add(a.ApplyWait); ; {
		v, err := a.judge(ctx)
		if err != nil {
			return nil, err
		}
		if !v.passing || !a.strict && !a.moved || time.Now().After(deadline) {
			return a.conclude(v)
		}
		a.Status("waiting for the tables to apply the last transactions")
		if err := retry.Sleep(ctx, applyPoll); err != nil {
			return nil, err
		}
	}
}

func (a *admission) conclude(v verdict) ([]string, error) {
	v.obstacles = append(v.obstacles, a.others.obstacles...)
	v.warnings = append(v.warnings, a.others.warnings...)
	if a.strict && len(v.obstacles) > 0 {
		return nil, &RefusedError{Obstacles: v.obstacles, NextFence: a.nextFence()}
	}
	for _, text := range v.obstacles {
		v.warnings = append(v.warnings, "the admitted release may be unable to serve: "+text)
	}
	indexes := slices.DeleteFunc(a.to.Beyond(&a.from), func(name string) bool { return name == horizon.Feature })
	if len(indexes) > 0 {
		v.warnings = append(v.warnings, fmt.Sprintf("start the instances with %s again: nobody serves until they have filled what was removed, "+
			"and they only log duplicates that have come meanwhile", strings.Join(indexes, ", ")))
	}
	return v.warnings, nil
}

// judge returns the verdict on the latest release that can serve, or else on the latest release.
func (a *admission) judge(ctx context.Context) (best verdict, err error) {
	if a.versions, err = a.readVersions(ctx, a.moved && a.strict); err != nil {
		return best, err
	}
	best.obstacles = []string{"this database knows no release with these terms: none has served, its version was dropped or has a database of its own, " +
		"or it was built with Waltz 0.4.0 or earlier"}
	var others []string
	for _, r := range a.versions.admitted(&a.to) {
		v, err := a.judgeRelease(ctx, r)
		if err != nil {
			return best, err
		}
		if len(v.obstacles) == 0 || len(best.obstacles) > 0 && (v.passing || !best.passing) {
			best = v
		}
		if len(v.obstacles) == 0 {
			others = nil
		} else if !v.passing {
			others = xslices.AppendNew(others, "an earlier release with these terms can serve, but the last one can't: "+v.obstacles[0])
		}
	}
	if len(best.obstacles) == 0 {
		best.warnings = append(best.warnings, others...)
		if len(a.versions.admitted(&a.from)) == 0 {
			best.warnings = append(best.warnings, "this database does not know the release that is fenced, so its transactions were not all checked")
		}
	}
	return best, nil
}

func (a *admission) judgeRelease(ctx context.Context, r *release.Release) (v verdict, _ error) {
	own := a.versions.of(r)
	if text := release.RebuildWarning(&r.Terms, &a.from, a.nextFence()); text != "" {
		v.warnings = append(v.warnings, text)
	}
	v.obstacles = a.versions.obstacles(r)
	if leaving := a.versions.admitted(&a.from); len(leaving) > 0 {
		a.compareVersions(own, a.versions.of(leaving[len(leaving)-1]), &v)
	}
	for i := 0; i < len(a.Partitions) && len(v.obstacles) == 0; i++ {
		p := a.Partitions[i]
		id, err := a.unapplied(ctx, p, r)
		if err != nil {
			return v, err
		}
		if id != waltz.None {
			v.passing = true
			v.obstacles = append(v.obstacles, fmt.Sprintf("the tables lack transaction %d of partition %d, which may need the release that has committed it: "+
				"let an instance of that release catch up, and try again", id, p.Partition))
		}
	}
	return v, nil
}

// behindMax is how many transactions a version may lack without a warning.
const behindMax = 1000

// compareVersions adds what the tables of a release lack, compared with the serving tables.
func (a *admission) compareVersions(own, serving *versionState, v *verdict) {
	number := own.usage.Version
	if number < serving.usage.Version && own.openLetters() > serving.openLetters() {
		v.obstacles = append(v.obstacles, fmt.Sprintf("version %d has dead letters (%d), whose rows would be blocked: see waltz dead list", number, own.openLetters()))
	}
	var behind waltz.ID
	for _, m := range own.Marks {
		behind += serving.mark(m.Partition) - m.HighWaterMark
		if m.LogID != a.Log.LogID() {
			v.obstacles = xslices.AppendNew(v.obstacles, fmt.Sprintf("version %d follows another log, as before a restore: start one of its instances first", number))
		}
	}
	if behind > behindMax {
		v.warnings = append(v.warnings, fmt.Sprintf("version %d is %d transactions behind, and nobody serves until one of its instances has applied them", number, behind))
	}
}

// unapplied returns a transaction that another release must apply before r can serve, or None. That holds for a
// transaction under a higher fence of the same version. It also holds for one that may use a part which r
// lacks, because the metadata tells that only afterwards.
func (a *admission) unapplied(ctx context.Context, p *PartitionFence, r *release.Release) (waltz.ID, error) {
	own := a.versions.of(r)
	last := p.seen
	for _, e := range slices.Backward(slices.Concat([]fence.Entry{{ID: waltz.None}}, p.History.Entries)) {
		var writers versionStates
		if e.Number > r.Number && e.Version == r.Version {
			writers = append(writers, own)
		}
		for _, other := range a.versions.admitted(&e.Terms) {
			if !e.Same(&r.Terms) && !r.Covers(other) {
				writers = xslices.AppendNew(writers, a.versions.of(other))
			}
		}
		for _, v := range writers {
			after := max(e.ID, own.mark(p.Partition), v.mark(p.Partition))
			if id, err := a.firstOf(ctx, v.Kinds, p.Partition, after, last); err != nil || id != waltz.None {
				return id, err
			}
		}
		last = e.ID
	}
	return waltz.None, nil
}

// firstOf returns the first transaction with one of some kinds after one ID and up to another, or None.
func (f *Fence) firstOf(ctx context.Context, kinds map[waltz.Header]bool, p waltz.Partition, after, last waltz.ID) (waltz.ID, error) {
	headers := slices.Collect(maps.Keys(kinds))
	for b, err := range logscan.Batches(ctx, f.Log, waltz.SubscribeOptions{Partition: p, From: after + 1, Headers: headers}, last, 0) {
		if err != nil {
			return waltz.None, fmt.Errorf("read the end of partition %d: %w", p, err)
		}
		for _, c := range b.Transactions {
			if c.ID <= last && slices.Contains(headers, c.Header) {
				return c.ID, nil
			}
		}
	}
	return waltz.None, nil
}
