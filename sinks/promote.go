package sinks

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/waltz-log/waltz/applier/driver"
	"github.com/waltz-log/waltz/internal/base/partset"
	"github.com/waltz-log/waltz/internal/base/retry"
	"github.com/waltz-log/waltz/internal/sqldb"
	"github.com/waltz-log/waltz/sinks/internal/registry"
	"github.com/waltz-log/waltz/sinks/internal/rules"
	"github.com/waltz-log/waltz/sinks/internal/viewhost"
	"github.com/waltz-log/waltz/waltz"
)

// ErrBehind means that a version can't be promoted yet, because the one that readers see has
// transactions that it lacks.
var ErrBehind = errors.New("the new version is behind the one that readers see")

// ErrIncomplete means that a version can't be promoted, because it has dead-lettered or skipped
// transactions that readers can see.
var ErrIncomplete = errors.New("the new version lacks transactions that readers can see")

// promoteWait is how long Promote waits without seeing the new version move.
const promoteWait = time.Second

// Promote makes readers see the version of the file, with the file's SQL views. They see either the
// whole old version or the whole new one. If their transactions are in the way, it tries again for a
// minute.
//
// It refuses a version that was built with other rules than those of the file. If the new version is behind
// the old one, Promote waits as long as it moves. Then the error is [ErrBehind], because readers would go
// back in time. The error is [ErrIncomplete] if the new version has dead letters that the old one has
// applied, unless they were discarded, if it has skipped more transactions, if it starts later, if its set lacks
// a partition, or if one of its materialized views is broken. A dead letter that was discarded in the old version is
// discarded in the new one, too.
func (s *Sink) Promote(ctx context.Context) error { return s.promote(ctx, false) }

// PromoteIncomplete is like [Sink.Promote], but accepts dead letters, skipped transactions, a later start, another
// set of partitions and broken views. It also accepts that the old version has more transactions, if that was made from another log, such as
// the one from which this log was restored.
func (s *Sink) PromoteIncomplete(ctx context.Context) error {
	return s.promote(ctx, true)
}

func (s *Sink) promote(ctx context.Context, incomplete bool) error {
	if err := s.source.requireTables(automatic); err != nil {
		return err
	}
	current, err := s.spec.current(ctx)
	if err != nil {
		return err
	}
	return promoter{spec: current, incomplete: incomplete}.run(ctx)
}

// Back makes readers see the version that they saw before the current one, and returns it. Unlike
// [Sink.Promote], it only warns if that version is behind.
func (s *Sink) Back(ctx context.Context) (version int, err error) {
	if err := s.source.requireTables(automatic); err != nil {
		return 0, err
	}
	err = s.spec.db.withRegistry(func(r *registry.Registry) error {
		if version, err = r.Before(ctx, s.Name()); err != nil {
			return err
		}
		all, err := versionsOf(ctx, r, s.Name(), nil)
		if err != nil {
			return err
		}
		shown := slices.IndexFunc(all, func(v Version) bool { return v.Shown })
		for _, v := range all {
			if v.Version == version && shown >= 0 && v.behind(&all[shown]) != nil {
				s.spec.db.logger(nil).Warn("readers go back in time, because the previous version is behind: run its file to let it catch up", "sink", s.Name(), "version", version)
			}
		}
		return s.spec.db.waiter(nil).retry(ctx, func() error { return r.Show(ctx, s.Name(), version) })
	})
	return version, err
}

// promoter compares a version with the one that readers see, and switches the readers.
type promoter struct {
	*spec
	registry   *registry.Registry
	incomplete bool // see [Sink.PromoteIncomplete]
	diverged   bool // see [replacement]
}

func (p promoter) run(ctx context.Context) error {
	return p.db.patiently(ctx, func(r *registry.Registry) error {
		p.registry = r
		return p.attempt(ctx)
	})
}

func (p promoter) attempt(ctx context.Context) error {
	v, err := p.registry.Find(ctx, p.rules.Name, p.rules.Version)
	if err != nil {
		return err
	}
	l := p.layout(p.registry.Dialect, len(v.Start))
	if err := v.Fits(l); err != nil {
		return err
	}
	if err := p.buildIndexes(ctx, p.registry); err != nil { // a rebuild may have been killed
		return err
	}
	shown, next, err := compared(ctx, p.registry, p.rules)
	otherLog := shown != nil && next != nil && next.LogID != "" && shown.LogID != next.LogID
	unrelated := otherLog || p.diverged
	if err == nil && (!unrelated || !p.incomplete) {
		err = p.caughtUp(ctx)
	}
	if otherLog && errors.Is(err, ErrBehind) {
		return fmt.Errorf("%w (%w): version %d was made from another log, %q, so version %d may never get them, as after a restore: let waltz sink rebuild finish first",
			ErrIncomplete, err, shown.Version, shown.LogID, p.rules.Version)
	}
	if err != nil {
		return err
	}
	if !unrelated {
		if _, err := p.inheritDiscards(ctx); err != nil {
			return err
		}
	}
	if !p.incomplete {
		if err := p.complete(ctx, v.Start); err != nil {
			return err
		}
	}
	err = viewhost.New(p.registry, l).Promote(ctx, p.incomplete)
	if broken, is := errors.AsType[*viewhost.BrokenError](err); is {
		return fmt.Errorf("%w: %w", ErrIncomplete, broken)
	}
	return err
}

// caughtUp waits until the file's version is as far as the one that readers see is now.
func (p promoter) caughtUp(ctx context.Context) error {
	shown, next, err := compared(ctx, p.registry, p.rules)
	for moved := time.Now(); err == nil && shown != nil && next != nil; {
		behind := next.behind(shown)
		if behind == nil || time.Since(moved) > promoteWait || next.Paused {
			return behind
		}
		before := next.transactions()
		if err := retry.Sleep(ctx, 50*time.Millisecond); err != nil {
			return err
		}
		_, next, err = compared(ctx, p.registry, p.rules) // the old version may go on meanwhile
		if next != nil && next.transactions() > before {
			moved = time.Now()
		}
	}
	return err
}

// complete returns an error if the file's version has left out transactions that readers can see. It
// began after the marks in start.
func (p promoter) complete(ctx context.Context, start []int64) error {
	shown, next, err := compared(ctx, p.registry, p.rules)
	if err != nil || shown == nil || next == nil {
		return err
	}
	old, err := p.registry.Find(ctx, p.rules.Name, shown.Version)
	if err != nil {
		return err
	}
	if err := (logRange{next.Version, next.set(), start}).includes(logRange{shown.Version, shown.set(), old.Start}); err != nil {
		return err
	}
	for _, was := range shown.Partitions {
		own := next.partition(was.Partition)
		if own == nil {
			continue
		}
		if skipped := was.Skipped; own.Skipped > skipped { // which ones is not stored
			return fmt.Errorf("%w: in partition %d, version %d has skipped %d transactions, and version %d has skipped %d: correct the rules in a new version",
				ErrIncomplete, own.Partition, next.Version, own.Skipped, shown.Version, skipped)
		}
		if own.Dead == 0 {
			continue
		}
		n, first, err := p.registry.Lacks(ctx, p.rules.Name, next.Version, old, own.Partition)
		if err != nil {
			return err
		}
		if n > 0 {
			return fmt.Errorf("%w: in partition %d, version %d has dead letters that are none in version %d (%d, from transaction %d on): waltz dead list shows them; retry or discard them, or correct the rules in a new version; a hole can only be accepted, with --allow-incomplete",
				ErrIncomplete, own.Partition, next.Version, shown.Version, n, first)
		}
	}
	return nil
}

// logRange is the part of the log that a version applies.
type logRange struct {
	version int
	set     partset.Set // nil if the version has not run yet
	start   []int64     // the marks after which it begins
}

// includes returns an [ErrIncomplete] if a version lacks a partition of an old version, or starts later.
func (r logRange) includes(old logRange) error {
	for _, p := range old.set {
		switch {
		case r.set == nil:
		case !slices.Contains(r.set, p):
			return fmt.Errorf("%w: version %d has %s, and version %d has %s", ErrIncomplete, r.version, r.set, old.version, old.set)
		case r.start[p] > old.start[p]:
			return fmt.Errorf("%w: in partition %d, version %d starts at transaction %d, and version %d at %d",
				ErrIncomplete, p, r.version, r.start[p]+1, old.version, old.start[p]+1)
		}
	}
	return nil
}

// compared returns the version that readers see, and that of the file. Either may be nil.
func compared(ctx context.Context, r *registry.Registry, sink *rules.Sink) (shown, next *Version, err error) {
	versions, err := versionsOf(ctx, r, sink.Name, nil)
	for i, v := range versions {
		if v.Shown {
			shown = &versions[i]
		}
		if v.Version == sink.Version {
			next = &versions[i]
		}
	}
	return shown, next, err
}

// inheritDiscards discards the dead letters of the file's version that were discarded in the version that readers see. A
// discard is not in the log, so a new version would otherwise be incomplete again. It returns the last one of each partition.
func (p promoter) inheritDiscards(ctx context.Context) (last map[waltz.Partition]waltz.ID, err error) {
	shown, next, err := compared(ctx, p.registry, p.rules)
	if err != nil || shown == nil || next == nil || shown.Version == next.Version || shown.LogID != next.LogID {
		return nil, err
	}
	if !slices.ContainsFunc(next.Partitions, func(own Partition) bool { return own.Dead > 0 }) {
		return nil, nil
	}
	letters, err := sqldb.OpenLetters(ctx, p.db.address)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, letters.Close()) }()
	rows, err := letters.Rows(ctx, p.rules.Name)
	if err != nil {
		return nil, err
	}
	last = map[waltz.Partition]waltz.ID{}
	for _, to := range rows {
		from := slices.IndexFunc(rows, func(r driver.Row) bool { return r.Version == shown.Version && r.Partition == to.Partition })
		if to.Version != next.Version || to.Open == 0 || from < 0 {
			continue
		}
		id, err := copyDiscards(ctx, letters, rows[from].Ref, to.Ref)
		if err != nil {
			return nil, err
		}
		if id != waltz.None {
			last[to.Partition] = id
		}
	}
	return last, nil
}

// copyDiscards repeats the discards of one version's partition in another version. It returns the last one that had an effect, or None.
func copyDiscards(ctx context.Context, letters driver.Letters, from, to driver.Ref) (waltz.ID, error) {
	last := waltz.None
	q := driver.LetterQuery{Limit: 1000, Discarded: true}
	for l, err := range q.All(ctx, letters.List, from) {
		if err != nil {
			return last, err
		}
		if l.State != driver.LetterDiscarded {
			continue
		}
		found, err := letters.Discard(ctx, to, l.ID, l.Reason, l.ChangedBy)
		if err != nil {
			return last, err
		}
		if found {
			last = l.ID
		}
	}
	return last, nil
}
