package sinks

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/internal/base/partset"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/sinks/internal/registry"
	"github.com/waltz-log/waltz/sinks/internal/viewhost"
	"github.com/waltz-log/waltz/waltz"
)

func (src logSource) planBuild(ctx context.Context, connect func() (*waltz.Client, error), o BuildOptions, plan *BuildPlan) (err error) {
	missing, err := src.db.missingFile()
	if err != nil {
		return err
	}
	log, err := connect()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, log.Close()) }()
	p := buildPlanner{next: src.spec, log: log, options: o, plan: plan}
	p.noteSkippedKinds(ctx)
	if missing != "" { // a connection would create the file
		plan.describeFirst(src.spec)
		_, err := p.nextRange(ctx)
		return errors.Join(err, src.check(ctx, log.Partitions()))
	}
	return src.db.withRegistry(func(r *registry.Registry) error {
		p.registry = r
		return p.run(ctx)
	})
}

// buildPlanner makes the [BuildPlan] of a sink with rules.
type buildPlanner struct {
	next     *spec // after choose, the version to build
	log      *waltz.Client
	registry *registry.Registry
	options  BuildOptions
	plan     *BuildPlan
	stored   []registry.Version
	states   []Version
}

func (p *buildPlanner) replaces() bool { return p.options.Replace || p.options.Force }

// state returns how far a version is, or nil if the database lacks the version.
func (p *buildPlanner) state(version int) *Version {
	return xslices.FindPointer(p.states, func(v Version) bool { return v.Version == version })
}

func (p *buildPlanner) run(ctx context.Context) (err error) {
	if p.stored, err = p.registry.Versions(ctx); err != nil {
		return err
	}
	if p.states, err = versionsOf(ctx, p.registry, p.plan.Sink, nil); err != nil {
		return err
	}
	shown := registry.ShownOf(p.stored, p.plan.Sink)
	p.plan.ActiveVersion = shown.Version
	if shown.Version == 0 {
		p.plan.describeFirst(p.next)
	} else if err := p.explain(ctx, shown); err != nil {
		return err
	}
	if err := p.choose(ctx); err != nil {
		return err
	}
	p.plan.Version = p.next.rules.Version
	if _, err := p.next.checkResults(ctx, p.stored, p.log.Partitions()); err != nil {
		return err
	}
	l := p.next.layout(p.registry.Dialect, p.log.Partitions())
	if err := viewhost.New(p.registry, l).Installer().Check(ctx); err != nil {
		return err
	}
	next, err := p.nextRange(ctx)
	if err != nil || shown.Version == 0 {
		return err
	}
	if next.version != shown.Version {
		p.plan.Advice, _ = p.registry.Catalog().SlowRebuild(ctx, shown.TableNames(), 0) // the plan is useful without it
	}
	promotes := p.replaces() && next.version != shown.Version
	if promotes && !p.options.AllowIncomplete {
		if err := next.includes(logRange{shown.Version, p.state(shown.Version).set(), shown.Start}); err != nil {
			return err
		}
	}
	p.describe(shown.HasViews(l))
	if promotes || next.version == shown.Version && !l.External {
		return p.plan.compareViews(ctx, p.registry, l)
	}
	return nil
}

// noteSkippedKinds names the kinds that may end reads for a decision. Only a search of the whole log could tell
// which of them take locks.
func (p *buildPlanner) noteSkippedKinds(ctx context.Context) {
	covered := p.next.coverage()
	if covered.Kinds == nil {
		return
	}
	var names []string
	for header, name := range declaredKinds(ctx, p.log) {
		if !slices.Contains(covered.Kinds, header) && !covered.Prefixes.Match(name) {
			names = append(names, strconv.Quote(name))
		}
	}
	slices.Sort(names)
	note := "whether kinds without a rule take locks: for=decision is then refused, until each has a rule or is in source.ignore"
	if len(names) > 0 {
		note += "; the log names " + strings.Join(names, ", ")
	}
	p.plan.Unchecked = append(p.plan.Unchecked, note)
}

// choose finds the version that the build would use.
func (p *buildPlanner) choose(ctx context.Context) (err error) {
	if !p.replaces() {
		p.next, err = p.next.current(ctx)
		return err
	}
	r := newReplacer(p.next, p.registry, p.log, p.options)
	if err := r.choose(ctx); err != nil {
		return err
	}
	p.next = r.plan.next
	p.plan.DroppedVersions = slices.Concat(r.plan.old, r.abandoned)
	return nil
}

// nextRange returns the part of the log that the build would apply, or why an applier would refuse the version.
func (p *buildPlanner) nextRange(ctx context.Context) (logRange, error) {
	set, err := partset.New(p.next.options.Partitions, p.log.Partitions())
	if err != nil {
		return logRange{}, fmt.Errorf("sink %s: %w", p.plan.Sink, err)
	}
	next := logRange{version: p.next.rules.Version, set: set.In(p.log.Partitions())}
	state := p.state(next.version)
	if state == nil {
		next.start, err = p.next.start.marks(ctx, applier.FromClient(p.log), set)
		if err != nil {
			return next, err
		}
		if err := p.next.checkSpelling(ctx, applier.FromClient(p.log), set); err != nil {
			return next, err
		}
		return next, p.countEvents(ctx, next, new(Version))
	}
	stored, err := registry.Pick(p.stored, p.plan.Sink, next.version, "")
	next.start = stored.Start
	if err := errors.Join(err, p.next.checkContinues(ctx, p.log, state)); err != nil {
		return next, err
	}
	return next, p.countEvents(ctx, next, state)
}

// countEvents counts the events of a range that a version lacks.
func (p *buildPlanner) countEvents(ctx context.Context, r logRange, v *Version) error {
	for _, n := range r.set {
		end, err := p.log.HighWaterMark(ctx, n)
		if err != nil {
			return err
		}
		mark := waltz.ID(r.start[n])
		if at := v.partition(n); at != nil {
			mark = max(mark, at.HighWaterMark)
		}
		p.plan.Events += int64(max(end-mark, 0))
	}
	return nil
}

// explain says whether the active version can stay.
func (p *buildPlanner) explain(ctx context.Context, shown registry.Version) error {
	rules := p.next.rules
	unfit := p.next.checkContinues(ctx, p.log, p.state(shown.Version))
	if unfit != nil && !cannotContinue(unfit) {
		return unfit
	}
	var edit startEdit
	if unfit == nil {
		var err error
		edit, err = p.next.start.editOf(ctx, applier.FromClient(p.log), shown, p.state(shown.Version))
		if err != nil {
			return err
		}
	}
	changed := shown.Fingerprint != rules.Fingerprint()
	p.plan.NeedsRebuild = true
	switch {
	case registry.Written(shown.Version) != registry.Written(rules.Version):
		p.plan.Reason = fmt.Sprintf("the file has version %d, and readers see version %d", rules.Version, shown.Version)
	case changed:
		p.plan.Reason = strings.Join(append([]string{"the rules have changed"}, rules.FormerTexts()...), "; ")
	case shown.Conflict(rules) != "":
		p.plan.Reason = shown.Conflict(rules)
	case unfit != nil:
		p.plan.Reason = unfit.Error()
	case edit.rebuilds(p.options):
		p.plan.Reason = "the tables began elsewhere in the log than the file's start"
	case p.options.Force:
		p.plan.Reason = "it is forced"
	default:
		p.plan.NeedsRebuild = false
		p.plan.Reason = "the tables have the file's rules, and fit the log"
	}
	return nil
}

// describe says what others notice of the build. sameViews means that the active version has the file's SQL views.
func (p *buildPlanner) describe(sameViews bool) {
	plan := p.plan
	keeps := plan.Version == plan.ActiveVersion
	plan.Readers = readersSwitch
	plan.Instances = "continue"
	switch {
	case keeps && sameViews:
		plan.Readers = "notice nothing"
		plan.WayBack = "none is needed"
	case keeps:
		plan.Readers = "see the old views until the changed ones are filled"
		if p.next.external() {
			plan.Readers = "see the old views until waltz sink promote"
		}
		plan.Instances = "continue; give them this file, because a start with the old file restores the old views"
		plan.WayBack = "this command with the old file; the tables stay"
	case !p.replaces():
		plan.Readers = fmt.Sprintf("see version %d until waltz sink promote", plan.ActiveVersion)
		plan.WayBack = fmt.Sprintf("waltz sink drop --version %d", plan.Version)
	case slices.Contains(plan.DroppedVersions, plan.ActiveVersion):
		plan.Instances = "read their file again, and continue with the new tables; an instance whose file has other rules stops"
		plan.WayBack = "only another rebuild with the old file, from what the log has then; to keep the old tables, raise version in the file"
	default:
		plan.Instances = fmt.Sprintf("continue with version %d, which readers no longer see: start them with this file", plan.ActiveVersion)
		plan.WayBack = "waltz sink promote --back"
	}
}
