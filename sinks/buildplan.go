package sinks

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/internal/sql/sqlviews"
	"github.com/waltz-log/waltz/sinks/internal/captured"
	"github.com/waltz-log/waltz/sinks/internal/registry"
	"github.com/waltz-log/waltz/sinks/internal/tables"
	"github.com/waltz-log/waltz/waltz"
)

// BuildPlan says what [Sink.Build] would do, or [Sink.Rebuild] for a captured sink. Its sentences are for people, and
// may change.
type BuildPlan struct {
	Sink string `json:"sink"`
	// NeedsRebuild means that readers can see the file only after new tables are built. Reason says why, or why not.
	NeedsRebuild bool   `json:"needs_rebuild"`
	Reason       string `json:"reason"`

	ActiveVersion   int      `json:"active_version"` // that readers see now, or 0
	Version         int      `json:"version"`        // that would be built or continued
	Tables          []string `json:"tables"`         // of that version
	DroppedVersions []int    `json:"dropped_versions,omitempty"`
	// DroppedIndexes were made by hand on the tables of those versions. Each is given as "index on table".
	DroppedIndexes []string `json:"dropped_indexes,omitempty"`

	// Events is how many events of the log that version has yet to read. It is 0 for a captured sink.
	Events int64 `json:"events,omitempty"`
	// Advice names a setting of the database that would make a rebuild several times slower.
	Advice string `json:"advice,omitempty"`

	// These are the SQL views of the tables, and the views under derived.
	CreatedViews  []string `json:"created_views,omitempty"`
	ReplacedViews []string `json:"replaced_views,omitempty"`
	DroppedViews  []string `json:"dropped_views,omitempty"`

	Readers   string   `json:"readers"`
	Instances string   `json:"instances"`
	WayBack   string   `json:"way_back"`
	Unchecked []string `json:"unchecked,omitempty"` // what can still make the build fail
}

// PlanBuild runs the checks of [Sink.Build], or of [Sink.Rebuild] for a captured sink, and changes nothing. If it
// needs the log, it calls connect, and closes the client.
//
// The error says why the build would be refused, or why it can't be checked. The plan then has what was found so far.
func (s *Sink) PlanBuild(ctx context.Context, connect func() (*waltz.Client, error), o BuildOptions) (BuildPlan, error) {
	plan := BuildPlan{Sink: s.Name(), Tables: s.Tables()}
	plan.Unchecked = []string{"whether the rules and SELECTs work on all data", "the privileges to change tables and views", "objects of readers, other than views that read the sink directly"}
	err := s.source.planBuild(ctx, connect, o, &plan)
	if err != nil || len(plan.DroppedVersions) == 0 {
		return plan, err
	}
	err = s.spec.db.withRegistry(func(r *registry.Registry) error { return plan.findDroppedIndexes(ctx, r) })
	return plan, err
}

// findDroppedIndexes sets DroppedIndexes.
func (p *BuildPlan) findDroppedIndexes(ctx context.Context, r *registry.Registry) error {
	for _, number := range p.DroppedVersions {
		v, err := r.Find(ctx, p.Sink, number)
		if err != nil {
			return err
		}
		foreign, err := r.ForeignIndexes(ctx, v, nil)
		if err != nil {
			return err
		}
		p.DroppedIndexes = append(p.DroppedIndexes, foreign...)
	}
	return nil
}

// describeFirst describes the build of a sink that readers don't see yet.
func (p *BuildPlan) describeFirst(s *spec) {
	p.NeedsRebuild = true
	p.Reason = "the database has no active version"
	p.Version = s.rules.Version
	p.CreatedViews = s.rules.Names()
	p.Readers = "get new tables and views"
	p.Instances = "are not affected"
	p.WayBack = "waltz sink drop --all"
}

// compareViews notes which SQL views would change for a layout, and checks the readers' own views.
func (p *BuildPlan) compareViews(ctx context.Context, r *registry.Registry, l tables.Layout) error {
	all, err := r.Versions(ctx)
	if err != nil {
		return err
	}
	change, err := r.Plan(ctx, all, registry.VersionOf(l))
	if err != nil {
		return err
	}
	for _, name := range sqlviews.Names(change.Stale) {
		switch {
		case !slices.Contains(l.Sink.Names(), name): // the progress or the clock
		case change.Found[name].View:
			p.ReplacedViews = append(p.ReplacedViews, name)
		default:
			p.CreatedViews = append(p.CreatedViews, name)
		}
	}
	p.DroppedViews = change.Gone
	return change.CheckReaders(ctx, l)
}

const readersSwitch = "see the old rows until the new ones are complete, and then all views change in one step"

func (src *captureSource) planBuild(ctx context.Context, connect func() (*waltz.Client, error), _ BuildOptions, plan *BuildPlan) (err error) {
	var log *waltz.Client
	if src.postgres == "" && !src.owned { // otherwise the running sink may be the only process that can open the log
		if log, err = connect(); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, log.Close()) }()
	}
	next, err := src.bindNow(ctx, log, nil)
	if err != nil {
		return err
	}
	plan.Tables = next.rules.TableNames()
	plan.Unchecked = append(plan.Unchecked, "the log, and the source's set-up: run waltz source check")
	preview := captureSource{src.spec, src.captureConfig, &next}
	if err := preview.check(ctx, 1); err != nil {
		return err
	}
	if missing, err := src.db.missingFile(); err != nil || missing != "" {
		plan.describeFirst(next.spec)
		plan.WayBack += removeSlot
		return err
	}
	return src.inStore(func(store *captured.Store, r *registry.Registry) error {
		version, err := store.NextVersion(ctx)
		if err != nil {
			return err
		}
		if next, err = src.bound(next.binding, version); err != nil {
			return err
		}
		outlook, err := store.CheckRebuild(ctx, src.bind)
		if outlook.Shown != 0 {
			plan.describeCopy(outlook, version)
			return errors.Join(err, plan.compareViews(ctx, r, next.layout(r.Dialect, 1)))
		}
		if err == nil {
			plan.describeFirst(next.spec)
			plan.WayBack += removeSlot
		}
		return err
	})
}

const removeSlot = ", and waltz source remove unless other sinks share the capture"

// describeCopy describes the rebuild of a captured sink that readers see.
func (p *BuildPlan) describeCopy(o captured.Outlook, version int) {
	p.ActiveVersion = o.Shown
	p.Version = version
	p.DroppedVersions = []int{o.Shown}
	p.NeedsRebuild = !o.Fits
	p.Reason = "the mirrors have what the views read, so starting waltz sink run is enough; this command would still copy all tables"
	if p.NeedsRebuild {
		p.Reason = "the views read other tables or columns than the mirrors have; starting waltz sink run copies only those tables, and this command all"
	}
	p.Readers = readersSwitch + "; the old rows don't follow the source meanwhile"
	p.Instances = "none runs, so this command makes the copy"
	if o.Running {
		p.Instances = "the running sink makes the copy"
	}
	p.WayBack = fmt.Sprintf("none to version %d: start waltz sink run with the old file, which copies what it needs", o.Shown)
}
