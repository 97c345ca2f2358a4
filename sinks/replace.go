package sinks

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/internal/base/partset"
	"github.com/waltz-log/waltz/internal/viewfit"
	"github.com/waltz-log/waltz/sinks/internal/registry"
	"github.com/waltz-log/waltz/sinks/internal/tables"
	"github.com/waltz-log/waltz/waltz"
)

// ErrReplaced means that [Sink.Run] has ended, because its tables were replaced: see [BuildOptions]. Load the
// file again, and run that.
var ErrReplaced = errors.New("the tables were replaced by those of a changed file")

// Current returns the sink with the version that its file has in the database. That differs from the number in
// the file after a replacement: see [BuildOptions]. All methods that use the database find that version by
// themselves, so only callers of [Sink.Version] need this. A captured sink is returned as it is.
func (s *Sink) Current(ctx context.Context) (current *Sink, err error) {
	version, err := s.spec.current(ctx)
	if version == nil || version == s.spec {
		return s, err
	}
	return newLogSink(version), err
}

// replacement is the plan for making readers see a file.
type replacement struct {
	next  *spec // the version to build; it may exist
	shown int   // the version that readers see now, or 0
	old   []int // the versions to drop when readers see next
	// diverged means that shown has transactions that the log lacks. Its marks and the IDs of its dead letters
	// say nothing about next.
	diverged bool
}

// CheckFit returns the error with which an applier would refuse a version. Unlike [Version.Check], it also notices
// that a log has lost transactions and kept its ID.
func (s *Sink) CheckFit(ctx context.Context, log *waltz.Client, v *Version) error {
	return s.spec.db.checkFit(ctx, log, v)
}

// planReplacement chooses the version to build, and drops what earlier attempts have left.
func planReplacement(ctx context.Context, s *spec, log *waltz.Client, o BuildOptions) (replacement, error) {
	var r *replacer
	err := s.db.withRegistry(func(opened *registry.Registry) error {
		if err := opened.Migrate(ctx); err != nil {
			return err
		}
		r = newReplacer(s, opened, log, o)
		return r.choose(ctx)
	})
	if err != nil {
		return replacement{}, err
	}
	return r.plan, s.db.discard(ctx, r.abandoned)
}

// replacer plans a [replacement]. It changes nothing.
type replacer struct {
	spec      // a copy, which keepRange changes
	registry  *registry.Registry
	log       *waltz.Client
	build     BuildOptions
	lineage   registry.Lineage
	states    map[int]*Version // the versions that the build may continue
	plan      replacement
	abandoned []int // replacements that readers have never seen
}

func newReplacer(s *spec, r *registry.Registry, log *waltz.Client, o BuildOptions) *replacer {
	return &replacer{spec: *s, registry: r, log: log, build: o, states: map[int]*Version{}}
}

func (r *replacer) choose(ctx context.Context) error {
	l := r.layout(r.registry.Dialect, r.log.Partitions())
	if err := r.readStates(ctx); err != nil {
		return err
	}
	var err error
	r.lineage, err = r.registry.Lineage(ctx, l)
	if err == nil && r.build.Force {
		err = r.force(ctx, l)
	}
	if err != nil {
		return err
	}
	number, err := r.chooseVersion(ctx, l)
	r.plan.next = r.at(number)
	if number != r.plan.shown {
		r.plan.next.file.HA.Value = "" // a lease of the build would keep the running sink waiting afterwards
	}
	for _, v := range r.lineage {
		switch {
		case v.Version == number:
		case v.ShownAt.IsZero() && v.Version != registry.Written(v.Version):
			r.abandoned = append(r.abandoned, v.Version)
		default:
			r.plan.old = append(r.plan.old, v.Version)
		}
	}
	if err == nil && r.external() && len(r.plan.old)+len(r.abandoned) > 0 {
		return fmt.Errorf("sink %s has tables: external, so it can't replace them: raise version in the file, and run the migration of waltz sink plan --format goose", r.rules.Name)
	}
	return err
}

// readStates reads how far each version is, and refuses to replace tables that the log can't rebuild.
func (r *replacer) readStates(ctx context.Context) error {
	all, err := versionsOf(ctx, r.registry, r.rules.Name, nil)
	for _, v := range all {
		r.states[v.Version] = &v
		if v.Shown {
			r.plan.shown = v.Version
		}
	}
	if err != nil || r.plan.shown == 0 {
		return err
	}
	err = r.db.checkFit(ctx, r.log, r.states[r.plan.shown])
	verdict := viewfit.Of(err)
	r.plan.diverged = verdict == viewfit.Ahead
	switch {
	case r.plan.diverged && !r.build.AllowIncomplete: // the text of err has another remedy
		return fmt.Errorf("%w: %w, as after a restore", ErrIncomplete, applier.ErrDiverged)
	case verdict.Foreign() && !r.build.AllowIncomplete:
		return fmt.Errorf("%w: %w", ErrIncomplete, err)
	case verdict == viewfit.Unknown:
		return err
	}
	return nil
}

// force applies [BuildOptions.Force]. The build may then continue only what an interrupted build has left.
func (r *replacer) force(ctx context.Context, l tables.Layout) error {
	for _, v := range r.lineage {
		current := v.Version == r.lineage.Current(l)
		if state := r.states[v.Version]; state != nil && current && v.Fits(l) == nil {
			if err := r.keepRange(ctx, state, v.Start); err != nil {
				return err
			}
		}
		if current || !v.ShownAt.IsZero() {
			delete(r.states, v.Version)
		}
	}
	return nil
}

// keepRange makes a new version apply the same part of the log as an old one, where the file leaves that open.
func (r *replacer) keepRange(ctx context.Context, old *Version, start []int64) error {
	switch err := r.db.checkFit(ctx, r.log, old); viewfit.Of(err) {
	case viewfit.Unknown:
		return err
	case viewfit.OtherLog, viewfit.Trimmed:
		return nil
	}
	if r.options.Partitions == nil && len(old.Partitions) < r.log.Partitions() {
		r.options.Partitions = old.set()
	}
	r.start.latestMarks = start
	return nil
}

// chooseVersion returns a version of the lineage that can be continued for the file, or else a new number.
func (r *replacer) chooseVersion(ctx context.Context, l tables.Layout) (int, error) {
	chosen := 0
	for _, v := range r.lineage {
		state := r.states[v.Version]
		if state == nil || v.Fits(l) != nil {
			continue
		}
		can, err := r.canContinue(ctx, v, state)
		if err != nil {
			return 0, err
		}
		if can && (chosen == 0 || v.Shown) {
			chosen = v.Version
		}
	}
	if chosen == 0 {
		chosen = r.lineage.Next(l)
	}
	return chosen, nil
}

// canContinue reports whether a version with the file's rules has what a new one would have.
func (r *replacer) canContinue(ctx context.Context, v registry.Version, state *Version) (bool, error) {
	if err := r.checkContinues(ctx, r.log, state); cannotContinue(err) {
		return false, nil
	} else if err != nil {
		return false, err
	}
	if v.Shown {
		edit, err := r.start.editOf(ctx, applier.FromClient(r.log), v, state)
		return !edit.rebuilds(r.build), err
	}
	if r.file.Errors.Data.Value != "skip" && slices.ContainsFunc(state.Partitions, func(p Partition) bool { return p.Skipped > 0 }) {
		return false, nil
	}
	if whole, err := r.registry.Whole(ctx, v); err != nil || !whole {
		return false, err
	}
	if r.start.id == latest && r.start.latestMarks == nil {
		return true, nil
	}
	set, _ := partset.New(r.options.Partitions, r.log.Partitions()) // checkContinues has checked the set
	start, err := r.start.marks(ctx, applier.FromClient(r.log), set)
	return slices.Equal(start, v.Start), err
}

// checkContinues returns an error unless a version fits the log, and has the file's set of partitions.
func (s *spec) checkContinues(ctx context.Context, log *waltz.Client, state *Version) error {
	if err := s.db.checkFit(ctx, log, state); err != nil {
		return err
	}
	set, err := partset.New(s.options.Partitions, log.Partitions())
	if err != nil {
		return fmt.Errorf("sink %s: %w", s.rules.Name, err)
	}
	if stored := state.set(); stored != nil && !slices.Equal(stored, set.In(log.Partitions())) {
		return fmt.Errorf("%w: version %d has %s", applier.ErrOtherSet, state.Version, stored)
	}
	return nil
}

// cannotContinue reports whether an error of checkContinues means that the file needs new tables.
func cannotContinue(err error) bool {
	return viewfit.Of(err).Unfit() || errors.Is(err, applier.ErrOtherSet)
}
