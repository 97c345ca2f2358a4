package sinks

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/internal/base/partset"
	"github.com/waltz-log/waltz/internal/matview/upkeep"
	"github.com/waltz-log/waltz/internal/viewfit"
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
	if s.pinned || s.Captured() {
		return s, nil
	}
	err = s.inRegistry(func(r *tables.Registry) error {
		l := s.layout(r.Dialect, 1)
		lineage, err := r.Lineage(ctx, l)
		current = s.at(lineage.Current(l))
		return err
	})
	return current, err
}

// running is [Sink.Current] for a version that is about to be applied, and whose metrics s is to have.
func (s *Sink) running(ctx context.Context) (*Sink, error) {
	current, err := s.Current(ctx)
	if err == nil && !s.Captured() {
		s.live.keeper.Store(current.keeper)
	}
	return current, err
}

// at returns the sink for one version in the database.
func (s *Sink) at(version int) *Sink {
	other := *s
	other.pinned = true
	if version != s.Version() {
		rules := *s.rules
		rules.Version = version
		other.rules = &rules
		other.plans = new(tables.Plans)
		other.keeper = new(upkeep.Keeper)
	}
	return &other
}

// replacement is the plan for making readers see a file.
type replacement struct {
	next  *Sink // the version to build; it may exist
	shown int   // the version that readers see now, or 0
	old   []int // the versions to drop when readers see next
	// diverged means that shown has transactions that the log lacks. Its marks and the IDs of its dead letters
	// say nothing about next.
	diverged bool
}

// planReplacement chooses the version to build, and drops what earlier attempts have left.
func (s *Sink) planReplacement(ctx context.Context, log *waltz.Client, o BuildOptions) (plan replacement, err error) {
	var abandoned []int
	err = s.inRegistry(func(r *tables.Registry) error {
		l := s.layout(r.Dialect, log.Partitions())
		if err := r.Migrate(ctx, l); err != nil {
			return err
		}
		states, err := s.versions(ctx, r)
		if err != nil {
			return err
		}
		if i := slices.IndexFunc(states, func(v Version) bool { return v.Shown }); i >= 0 {
			plan.shown = states[i].Version
			err := s.CheckFit(ctx, log, &states[i])
			verdict := viewfit.Of(err)
			plan.diverged = verdict == viewfit.Ahead
			switch {
			case plan.diverged && !o.AllowIncomplete: // the text of err has another remedy
				return fmt.Errorf("%w: %w, as after a restore", ErrIncomplete, applier.ErrDiverged)
			case verdict.Foreign() && !o.AllowIncomplete:
				return fmt.Errorf("%w: %w", ErrIncomplete, err)
			case verdict == viewfit.Unknown:
				return err
			}
		}
		lineage, err := r.Lineage(ctx, l)
		if err != nil {
			return err
		}
		next := s
		if o.Force {
			next, states, err = s.forced(ctx, log, l, lineage, states)
			if err != nil {
				return err
			}
		}
		number, err := next.chooseVersion(ctx, r, log, lineage, states)
		plan.next = next.at(number)
		if number != plan.shown {
			plan.next.file.HA.Value = "" // a lease of the build would keep the running sink waiting afterwards
		}
		for _, v := range lineage {
			switch {
			case v.Version == number:
			case v.ShownAt.IsZero() && v.Version != tables.Written(v.Version):
				abandoned = append(abandoned, v.Version)
			default:
				plan.old = append(plan.old, v.Version)
			}
		}
		return err
	})
	if err != nil {
		return plan, err
	}
	if s.external() && len(plan.old)+len(abandoned) > 0 {
		return plan, fmt.Errorf("sink %s has tables: external, so it can't replace them: raise version in the file, and run the migration of waltz sink plan --format goose", s.Name())
	}
	return plan, s.discard(ctx, abandoned)
}

// forced returns the sink for [BuildOptions.Force], and the versions that it may continue: those that an
// interrupted build has left.
func (s *Sink) forced(ctx context.Context, log *waltz.Client, l tables.Layout, lineage tables.Lineage, states []Version) (_ *Sink, unfinished []Version, _ error) {
	next := *s
	for _, v := range lineage {
		i := slices.IndexFunc(states, func(state Version) bool { return state.Version == v.Version })
		current := v.Version == lineage.Current(l)
		switch {
		case i < 0:
		case !current && v.ShownAt.IsZero():
			unfinished = append(unfinished, states[i])
		case current && v.Fits(l) == nil:
			if err := next.keepRange(ctx, log, &states[i], v.Start); err != nil {
				return nil, nil, err
			}
		}
	}
	return &next, unfinished, nil
}

// keepRange makes a new version apply the same part of the log as an old one, where the file leaves that open.
func (s *Sink) keepRange(ctx context.Context, log *waltz.Client, old *Version, start []int64) error {
	switch err := s.CheckFit(ctx, log, old); viewfit.Of(err) {
	case viewfit.Unknown:
		return err
	case viewfit.OtherLog, viewfit.Trimmed:
		return nil
	}
	if s.options.Partitions == nil && len(old.Partitions) < log.Partitions() {
		s.options.Partitions = old.set()
	}
	s.latestMarks = start
	return nil
}

// CheckFit returns the error with which an applier would refuse a version. Unlike [Version.Check], it also notices
// that a log has lost transactions and kept its ID.
func (s *Sink) CheckFit(ctx context.Context, log *waltz.Client, v *Version) error {
	if err := v.Check(ctx, log); err != nil {
		return err
	}
	return s.inRegistry(func(r *tables.Registry) error {
		rows, err := r.Rows(ctx, s.Name(), v.Version)
		if err != nil {
			return err
		}
		return fitError(ctx, log, rows)
	})
}

// fitError returns why the rows of a version don't fit a log, or nil.
func fitError(ctx context.Context, log *waltz.Client, rows []driver.Row) error {
	worst := viewfit.Worst(viewfit.Check(ctx, log, rows))
	if worst.Verdict != viewfit.Ahead {
		return worst.Err
	}
	// The applier's text has a remedy for Go programs.
	return withRemedy(fmt.Errorf("%w: version %d of sink %s is ahead of the log in partition %d, or has other transactions there",
		applier.ErrDiverged, rows[0].Version, rows[0].Name, worst.Partition))
}

// withRemedy adds the command that helps to the error of a version that has diverged.
func withRemedy(err error) error {
	if !errors.Is(err, applier.ErrDiverged) {
		return err
	}
	return fmt.Errorf("%w\nTo build the sink's tables again from what the log has, and drop the old ones: waltz sink rebuild --replace --allow-incomplete", err)
}

// chooseVersion returns a version of a lineage that can be continued for the file, or else a new number.
func (s *Sink) chooseVersion(ctx context.Context, r *tables.Registry, log *waltz.Client, lineage tables.Lineage, states []Version) (int, error) {
	l := s.layout(r.Dialect, log.Partitions())
	chosen := 0
	for _, v := range lineage {
		i := slices.IndexFunc(states, func(state Version) bool { return state.Version == v.Version })
		if i < 0 || v.Fits(l) != nil {
			continue
		}
		can, err := s.canContinue(ctx, r, log, v, &states[i])
		if err != nil {
			return 0, err
		}
		if can && (chosen == 0 || v.Shown) {
			chosen = v.Version
		}
	}
	if chosen == 0 {
		chosen = lineage.Next(l)
	}
	return chosen, nil
}

// canContinue reports whether a version with the file's rules has what a new one would have.
func (s *Sink) canContinue(ctx context.Context, r *tables.Registry, log *waltz.Client, v tables.Version, state *Version) (bool, error) {
	if err := s.CheckFit(ctx, log, state); viewfit.Of(err).Unfit() {
		return false, nil
	} else if err != nil {
		return false, err
	}
	set, err := partset.New(s.options.Partitions, log.Partitions())
	if err != nil {
		return false, fmt.Errorf("sink %s: %w", s.Name(), err)
	}
	if stored := state.set(); stored != nil && !slices.Equal(stored, set.In(log.Partitions())) {
		return false, nil
	}
	if v.Shown { // start applies only to new versions
		return true, nil
	}
	if s.file.Errors.Data.Value != "skip" && slices.ContainsFunc(state.Partitions, func(p Partition) bool { return p.Skipped > 0 }) {
		return false, nil
	}
	if whole, err := r.Whole(ctx, v); err != nil || !whole {
		return false, err
	}
	if id, _, _ := parseStart(s.file.Source.Start.Value); id == latest && s.latestMarks == nil { // the file was checked
		return true, nil
	}
	start, err := s.start(ctx, applier.FromClient(log), set)
	return slices.Equal(start, v.Start), err
}

// discard drops versions that readers don't see. Another process may have dropped them.
func (s *Sink) discard(ctx context.Context, versions []int) error {
	for _, version := range versions {
		if err := s.patiently(ctx, func(r *tables.Registry) error { return r.Discard(ctx, s.Name(), version) }); err != nil {
			return fmt.Errorf("drop the old version %d: %w", version, err)
		}
	}
	return nil
}
