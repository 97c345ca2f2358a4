package retention

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/archive"
	"github.com/waltz-log/waltz/internal/base/hole"
	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/metadata"
)

// survey finds out which trimmed transactions some archives have. It is the only judge of whether
// the log can do without an archive.
type survey struct {
	stores *stores
	key    string // of the log
	states []metadata.PartitionState
	verify bool // fetch whole packs; otherwise only the index at the end of each
}

// holding says how far down from its local start a partition is in the archives, without a hole.
type holding struct {
	from txn.ID
	why  error // what may explain the hole below from; nil if there is no hole
}

// holdings looks at the archives of r. Its only error is that of the context.
func (s survey) holdings(ctx context.Context, r metadata.Retention) ([]holding, error) {
	var sources []archive.Source
	if r.Archive != "" {
		sources = append(sources, s.source(metadata.EarlierArchive{Address: r.Archive, ClusterKey: s.key}))
	}
	for _, e := range slices.Backward(r.Earlier) {
		if len(e.Cuts) == len(s.states) {
			sources = append(sources, s.source(e))
		}
	}
	return parallel.Collect(ctx, len(s.states), s.partitionsAtOnce(), func(ctx context.Context, p txn.Partition) (holding, error) {
		return s.holding(ctx, sources, p, r.FirstOf(p), r.Holes), ctx.Err()
	})
}

func (s survey) partitionsAtOnce() int {
	if s.verify {
		return 4 // each needs 8 MiB
	}
	return partitionsAtOnce
}

func (s survey) source(e metadata.EarlierArchive) archive.Source {
	store, _ := s.stores.get(e.Address) // the store repeats the error if it is needed
	return archive.Source{Archive: archive.New(store, e.ClusterKey), Cuts: e.Cuts}
}

// holding looks at one partition. covered are the accepted holes, which no archive needs to have.
func (s survey) holding(ctx context.Context, sources []archive.Source, p txn.Partition, first txn.ID, covered hole.List) holding {
	h := holding{from: s.states[p].Start}
	var reasons []string
	for _, source := range sources {
		if h.from <= first {
			break
		}
		runs, err := s.runs(ctx, source, p, first)
		if err != nil {
			reasons = append(reasons, err.Error())
		}
		covered = withRuns(covered, p, runs)
		if run, found := covered.At(p, h.from-1); found {
			h.from = run.First
		}
	}
	if h.from <= first {
		return holding{from: first}
	}
	h.why = errors.New(cmp.Or(strings.Join(reasons, "; "), "no pack has it"))
	return h
}

func withRuns(l hole.List, p txn.Partition, runs []archive.Run) hole.List {
	return l.With(xslices.Map(runs, func(r archive.Run) hole.Range { return hole.Of(p, r.First, r.Last) })...)
}

// runs returns what one archive has of a partition below its local start, and what it has found wrong.
func (s survey) runs(ctx context.Context, source archive.Source, p txn.Partition, first txn.ID) ([]archive.Run, error) {
	state := s.states[p]
	last := state.Start - 1
	if source.Cuts != nil {
		last = min(last, source.Cuts[p])
	}
	runs, wrong := source.Runs(ctx, p, first, last, s.verify)
	if len(runs) == 0 || runs[len(runs)-1].Last != state.Start-1 || state.StartStamp == 0 {
		return runs, wrong
	}
	frame, err := archive.NewReader(archive.ReaderOptions{Current: source.Archive}).Read(ctx, p, last, last, 1)
	if err == nil && frame.TrustedStamp() != state.StartStamp {
		err = fmt.Errorf("%s has another history", source)
	}
	if err != nil {
		return nil, err
	}
	return runs, wrong
}

// lacking returns nil if the archives of r have all trimmed transactions. Otherwise it names one.
func (s survey) lacking(ctx context.Context, r metadata.Retention) error {
	all, err := s.holdings(ctx, r)
	if err != nil {
		return fmt.Errorf("the check has not ended, and may need a longer --timeout: %w", err)
	}
	for p, h := range all {
		if h.why != nil {
			return fmt.Errorf("transaction %d of partition %d is missing: %w", h.from-1, p, h.why)
		}
	}
	return nil
}
