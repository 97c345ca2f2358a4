package servicedb

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/base/usage"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/servicestate/fence"
	"github.com/waltz-log/waltz/internal/servicestate/release"
	"github.com/waltz-log/waltz/internal/text/safeurl"
	"github.com/waltz-log/waltz/waltz"
)

// Move says where an operator moves the fence.
type Move struct {
	fence.Target
	Back   bool // instead of the target: to the terms before the last takeover
	DryRun bool // only check
	Force  bool // obstacles are only warnings
}

// Outcome is the result of a move.
type Outcome struct {
	Terms    fence.Terms
	Undo     *fence.Target // nil if the fence had the terms already
	Warnings []string
}

// RefusedError means that no release could serve after a move. The fence has its earlier terms.
type RefusedError struct {
	Obstacles []string
	NextFence int // the Options.Fence with which a new release takes over
}

func (e *RefusedError) Error() string {
	return fmt.Sprintf("the fence stays, because the release that it would admit may be unable to serve:\n  - %s\n"+
		"To go forward instead, deploy the earlier logic with the current kinds, fields and tables, and with Options.Fence %d. "+
		"If you know that your executable can serve, add --force", strings.Join(e.Obstacles, "\n  - "), e.NextFence)
}

// Move gives all partitions other terms, if a release can serve under them. Otherwise it returns a
// [*RefusedError]. Call [Fence.Read] first. After an error, the move can be repeated.
//
// The serving release decides until the fence has moved, and may use a new part after the check. So Move checks
// again, and returns the fence if need be. Only then does it unseal indexes, which would take a fill to undo.
func (f *Fence) Move(ctx context.Context, m Move) (*Outcome, error) {
	versions, err := f.readVersions(ctx, false)
	if err != nil {
		return nil, err
	}
	to, err := f.wantedTerms(m, versions)
	if err != nil {
		return nil, err
	}
	from := f.departure(&to)
	check := admission{Fence: f, from: from, to: to, strict: !m.Force}
	check.askOthers(ctx)
	out := &Outcome{Terms: to}
	if !from.Same(&to) {
		out.Undo = f.undo(&from, &to)
	}
	if out.Warnings, err = check.run(ctx); err != nil {
		return nil, err
	}
	if m.DryRun {
		return out, nil
	}
	if err := f.moveAll(ctx, to); err != nil {
		return nil, err
	}
	check.moved = true
	out.Warnings, err = check.run(ctx)
	if _, refused := errors.AsType[*RefusedError](err); refused {
		if failed := f.moveAll(ctx, from); failed != nil {
			return nil, fmt.Errorf("no release can serve, and the fence could not be returned with %s: %w", f.flags(&from), failed)
		}
		return nil, err
	}
	if err == nil {
		err = f.unseal(ctx, versions, &to, m.Without)
	}
	if err != nil {
		return nil, fmt.Errorf("%w; the fence has moved, so run the command again, or undo the move with %s", err, f.flags(&from))
	}
	return out, nil
}

// departure returns the terms that a move leaves. Partitions differ after an interrupted move or takeover.
func (f *Fence) departure(to *fence.Terms) fence.Terms {
	for _, p := range f.Partitions {
		if current := p.History.Current(); !current.Same(to) {
			return *current
		}
	}
	return *to
}

func (f *Fence) histories() []*fence.History {
	return xslices.Map(f.Partitions, func(p *PartitionFence) *fence.History { return p.History })
}

func (f *Fence) nextFence() int {
	return slices.Max(xslices.Map(f.histories(), (*fence.History).Highest)) + 1
}

// undo returns the target that leads back after a move.
func (f *Fence) undo(from, to *fence.Terms) *fence.Target {
	moved := xslices.Map(f.histories(), func(h *fence.History) *fence.History {
		return &fence.History{Entries: slices.Concat(h.Entries, []fence.Entry{{Terms: *to}})}
	})
	return new(fence.TargetFor(from, moved...))
}

// flags returns the flags that lead to some terms now.
func (f *Fence) flags(to *fence.Terms) string {
	return strings.Join(fence.TargetFor(to, f.histories()...).Flags(), " ")
}

func (f *Fence) moveAll(ctx context.Context, to fence.Terms) error {
	for _, p := range f.Partitions {
		if err := f.move(ctx, p, to); err != nil {
			return fmt.Errorf("move the fence in partition %d: %w; some partitions may have moved, so run the command again", p.Partition, err)
		}
	}
	return nil
}

// unseal lets the admitted release write its tables without the indexes that it lacks. The named indexes
// leave all versions.
func (f *Fence) unseal(ctx context.Context, versions versionStates, to *fence.Terms, named []string) error {
	lacked := func(feature string) bool { return !to.Has(feature) }
	for _, v := range versions {
		admitted := len(v.usage.Releases.Admitted(to)) > 0 && slices.ContainsFunc(v.usage.Indexes, lacked)
		if !admitted && len(named) == 0 {
			continue
		}
		limited, cancel := f.Limit(ctx)
		err := RemoveIndexes(limited, &v.Version, func(feature string) bool {
			return lacked(feature) && (admitted || slices.Contains(named, fence.IndexName(feature)))
		})
		cancel()
		if err != nil {
			return fmt.Errorf("remove the indexes from version %d: %w", v.Version.Version, err)
		}
	}
	return nil
}

func (f *Fence) wantedTerms(m Move, versions versionStates) (fence.Terms, error) {
	if m.Back {
		return f.previousTerms(versions)
	}
	if err := f.checkIndexNames(m.Without); err != nil {
		return fence.Terms{}, err
	}
	terms, err := f.numberedTerms(m.To)
	if err != nil {
		return terms, err
	}
	for _, name := range m.With {
		feature := f.featureAt(terms.Number, name)
		if feature == "" {
			return terms, usage.Errorf("--with %s: fence %d has never had this index or option; a release adds it when it takes over", safeurl.Show(name), terms.Number)
		}
		if slices.Contains(m.Without, name) {
			return terms, usage.Errorf("%s is in both --with and --without: choose one", name)
		}
		terms.Features = xslices.AppendNew(slices.Clone(terms.Features), feature)
		slices.Sort(terms.Features)
	}
	return f.Partitions[0].History.Without(terms, m.Without), nil
}

// featureAt returns the last feature with a name that the fence has had under a number, or "".
func (f *Fence) featureAt(number int, name string) (last string) {
	for _, h := range f.histories() {
		for _, e := range h.Entries {
			for _, feature := range e.Features {
				if e.Number == number && fence.IndexName(feature) == name {
					last = feature
				}
			}
		}
	}
	return last
}

// previousTerms returns the terms before the last takeover, which has begun in the first partition. It fails if a
// later release has come, because the operator probably wants to undo only that release.
func (f *Fence) previousTerms(versions versionStates) (fence.Terms, error) {
	h := f.Partitions[0].History
	before, after := h.LastTakeover()
	switch current := h.Current(); {
	case before != nil && current.Same(before):
		return *before, nil
	case before != nil && !current.Same(after):
		return fence.Terms{}, errors.New("--back: the last takeover is undone already, and the fence has moved further: name a release with --to")
	}
	advice := "to roll it back, start the previous release and stop the last one"
	switch served := versions.admitted(h.Current()); {
	case slices.ContainsFunc(versions, func(v *versionState) bool { return v.awaitsTakeover(h) }):
		advice = "it has started, but has not taken over, so only stop its instances"
	case len(served) > 1:
		if obstacles := versions.obstacles(served[len(served)-2]); len(obstacles) > 0 {
			advice = "the previous release can't return, because " + obstacles[0] + "; deploy the earlier logic with the current kinds, fields and tables"
		}
	case before != nil:
		return *before, nil
	}
	canServe := func(r *release.Release) bool { return len(versions.obstacles(r)) == 0 }
	if before != nil && slices.ContainsFunc(versions.admitted(before), canServe) {
		advice += "; to undo the earlier takeover, use " + f.flags(before)
	}
	return fence.Terms{}, errors.New("--back: the last release has not moved the fence: " + advice)
}

// awaitsTakeover reports whether a release has started on the version, and has not taken over.
func (v *versionState) awaitsTakeover(h *fence.History) bool {
	all := v.usage.Releases
	checked := len(all) > 0 && h.Standing(&all[len(all)-1].Terms) == fence.Raising
	preparing := v.usage.Preparing && v.usage.Version >= h.Current().Version
	return checked || preparing || v.usage.Fence > h.Highest()
}

// checkIndexNames returns an error for a name that neither the fence nor the tables have ever had.
func (f *Fence) checkIndexNames(names []string) error {
	var had []string
	for _, v := range f.Versions {
		had = append(had, v.Indexes...)
	}
	for _, p := range f.Partitions {
		for _, e := range p.History.Entries {
			for _, feature := range e.Features {
				had = append(had, fence.IndexName(feature))
			}
		}
	}
	slices.Sort(had)
	for _, name := range names {
		if !slices.Contains(had, name) {
			return usage.Errorf("--without %s: the service has had no such index; it has had %q; if a new release with that index has never taken over, just stop that release", safeurl.Show(name), slices.Compact(had))
		}
	}
	return nil
}

// numberedTerms returns the last terms with a number, or for nil the current terms.
func (f *Fence) numberedTerms(number *int) (terms fence.Terms, _ error) {
	if number == nil {
		terms = *f.Partitions[0].History.Current()
		if slices.ContainsFunc(f.Partitions, func(p *PartitionFence) bool { return p.History.Current().Number != terms.Number }) {
			return terms, usage.Errorf("the partitions have different fences: choose one with --to")
		}
		return terms, nil
	}
	had := []int{0}
	for _, p := range f.Partitions {
		for _, e := range p.History.Entries {
			had = append(had, e.Number)
			if e.Number == *number {
				terms = e.Terms
			}
		}
	}
	slices.Sort(had)
	if had = slices.Compact(had); !slices.Contains(had, *number) {
		return terms, usage.Errorf("--to %d: the fence has only been at %v; a release raises it with Options.Fence, when its tables have caught up", *number, had)
	}
	return terms, nil
}

// move appends records until the partition has some terms.
func (f *Fence) move(ctx context.Context, p *PartitionFence, to fence.Terms) error {
	for !p.History.Current().Same(&to) {
		if err := f.tryMove(ctx, p, to); err != nil {
			return err
		}
	}
	return nil
}

// tryMove appends a record unless another one comes first, and reads the result.
func (f *Fence) tryMove(ctx context.Context, p *PartitionFence, to fence.Terms) error {
	limited, cancel := f.Limit(ctx)
	_, err := f.Log.Append(limited, p.Partition, p.History.Next(to, p.seen))
	cancel()
	_, conflict := errors.AsType[*waltz.LockConflictError](err)
	_, stale := errors.AsType[*waltz.StaleError](err)
	if err != nil && !conflict && !stale {
		return err
	}
	return f.catchUp(ctx, p)
}
