package skipped

import (
	"context"
	"slices"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/sql/viewstate"
)

// kindsMax is the number of skipped kinds at which the search of a partition ends.
const kindsMax = 100

// Kinds returns the first transaction of each kind with locks that a version of a sink has skipped, with the oldest
// first. It continues from the stored checkpoints. With an error, it returns the kinds that it has found so far.
func Kinds(ctx context.Context, log applier.Log, state viewstate.Store, view viewstate.View, coverage viewstate.Coverage) ([]Transaction, error) {
	marks, err := state.StampedMarks(ctx, view)
	if err != nil {
		return nil, err
	}
	search := newSearch(log, state, view, coverage)
	defer search.Close()

	var all []Transaction
	for _, m := range marks {
		if m == nil {
			continue
		}
		found, err := search.All(ctx, m)
		all = append(all, found...)
		if err != nil {
			return firstOfEach(all), err
		}
	}
	return firstOfEach(all), nil
}

// StoredKinds is like [Kinds] for a caller without the sink's file. It returns only what the running sink has stored.
func StoredKinds(ctx context.Context, state viewstate.Store, view viewstate.View, partitions []txn.Partition) ([]Transaction, error) {
	var all []Transaction
	for _, p := range partitions {
		c, err := state.Checkpoints(view.Name).Load(ctx, p)
		if err != nil {
			return nil, err
		}
		if c != nil && c.Version == view.Version {
			all = append(all, c.Skipped...)
		}
	}
	return firstOfEach(all), nil
}

func newSearch(log applier.Log, state viewstate.Store, view viewstate.View, coverage viewstate.Coverage) *Search {
	isVoid := func(ctx context.Context, p txn.Partition, id txn.ID) (bool, error) {
		return state.SkippedAsVoid(ctx, view, p, id)
	}
	return &Search{Log: log, Coverage: coverage, Checkpoint: state.Checkpoints(view.Name).Load, IsVoid: isVoid}
}

// All is like [Search.First], but returns the first transaction of every such kind. Use only one of the two on a search.
func (s *Search) All(ctx context.Context, m *viewstate.StampedMark) ([]Transaction, error) {
	s.collects = true
	p := s.partition(m.Partition)
	for {
		found, err := s.First(ctx, m)
		if found != nil && len(p.noted) < kindsMax {
			p.noted = append(p.noted, *found)
			p.found = nil
			continue
		}
		if err != nil {
			return slices.Clone(p.noted), err
		}

		again, err := s.reconsider(ctx, p)
		if err != nil || !again {
			return slices.Clone(p.noted), err
		}
	}
}

// reconsider drops the noted kinds whose names were declared since, and are ignored. It also drops a noted transaction
// that has become void. Then it reports that the search must continue from there, because its kind may have another one.
func (s *Search) reconsider(ctx context.Context, p *partition) (again bool, _ error) {
	if len(s.Coverage.Prefixes) > 0 {
		p.noted = slices.DeleteFunc(p.noted, func(t Transaction) bool { return s.coversByName(ctx, t.Header) })
	}

	for i, first := range p.noted {
		isVoid, err := s.IsVoid(ctx, first.Partition, first.ID)
		if err != nil {
			return false, err
		}
		if isVoid {
			p.closeFeed()
			p.noted = slices.Delete(p.noted, i, i+1)
			p.found = nil
			p.next = first.ID + 1
			p.unapplied = 0
			return true, nil
		}
	}
	return false, nil
}

func hasKind(all []Transaction, h txn.Header) bool {
	return slices.ContainsFunc(all, func(t Transaction) bool { return t.Header == h })
}

// firstOfEach merges the results of several partitions.
func firstOfEach(all []Transaction) (first []Transaction) {
	slices.SortStableFunc(all, func(a, b Transaction) int { return a.Time.Compare(b.Time) })
	for _, t := range all {
		if !hasKind(first, t.Header) {
			first = append(first, t)
		}
	}
	return first
}
