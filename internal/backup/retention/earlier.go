package retention

import (
	"context"
	"errors"
	"slices"

	"github.com/waltz-log/waltz/internal/archive"
	"github.com/waltz-log/waltz/internal/backup"
	"github.com/waltz-log/waltz/internal/base/hole"
	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/metadata"
)

// NeedsEarlier returns nil if the present archive has all trimmed transactions, so that the earlier
// ones can be dropped. Otherwise it says what is missing. It changes nothing.
func (l Log) NeedsEarlier(ctx context.Context) error {
	r, _, err := metadata.LoadRetention(ctx, l.Metadata)
	if err != nil {
		return err
	}
	states, err := parallel.Collect(ctx, l.Cluster.Partitions, partitionsAtOnce, l.load)
	if err != nil {
		return err
	}
	s := l.survey(states)
	defer s.stores.close()
	return s.dropEarlier(ctx, &r)
}

func (l Log) survey(states []metadata.PartitionState) survey {
	return survey{stores: &stores{open: l.Open}, key: l.Cluster.Key, states: states}
}

// dropEarlier removes the earlier archives, if the present one has all trimmed transactions.
func (s survey) dropEarlier(ctx context.Context, r *metadata.Retention) error {
	if len(r.Earlier) == 0 {
		return nil
	}
	if r.Archive == "" {
		return refusef("keep the earlier archives: the log has no archive of its own yet")
	}
	r.Earlier = nil
	if err := s.lacking(ctx, *r); err != nil {
		return refusef("keep the earlier archives until the backup has copied them to %s: %v", r.Archive, err)
	}
	return nil
}

// moveEarlier gives an earlier archive a new address. The new place must have that archive's part of
// the log, unless the old place is empty.
func (s survey) moveEarlier(ctx context.Context, r *metadata.Retention, address string) error {
	if slices.ContainsFunc(r.Earlier, func(e metadata.EarlierArchive) bool { return e.Address == address }) {
		return nil
	}
	if address == r.Archive {
		return refusef("%s is the present archive: give the new address of an earlier one", address)
	}
	found, err := s.openBackup(ctx, address)
	if err != nil {
		return refusef("the earlier archive is not at the new address: %v", err)
	}
	var gone, whole []int
	for i, e := range r.Earlier {
		if e.ClusterKey != found.ClusterKey {
			continue
		}
		if _, err := s.openBackup(ctx, e.Address); errors.Is(err, backup.ErrNoBackup) {
			gone = append(gone, i)
		}
		if s.hasPart(ctx, *r, i, address) {
			whole = append(whole, i)
		}
	}
	both := slices.DeleteFunc(slices.Clone(gone), func(i int) bool { return !slices.Contains(whole, i) })
	if len(gone) > 1 { // nothing tells which of them it is
		gone = nil
	}
	for _, candidates := range [][]int{both, whole, gone} {
		if len(candidates) > 0 {
			r.Earlier = slices.Clone(r.Earlier)
			r.Earlier[candidates[len(candidates)-1]].Address = address
			return ctx.Err()
		}
	}
	return refusef("%s, a backup of the log with key %s, is not a whole copy of one of this log's earlier archives", address, found.ClusterKey)
}

func (s survey) openBackup(ctx context.Context, address string) (*backup.Reader, error) {
	store, _ := s.stores.get(address) // the store repeats the error
	return backup.Open(ctx, store)
}

// hasPart reports whether an address has what the earlier archive i adds to those before it.
func (s survey) hasPart(ctx context.Context, r metadata.Retention, i int, address string) bool {
	e := r.Earlier[i]
	e.Address = address
	source := s.source(e)
	for p := range txn.Partition(min(len(e.Cuts), len(s.states))) {
		part := partOf(r, i, p)
		if part.First > part.Last {
			continue
		}
		if runs, _ := s.runs(ctx, source, p, part.First); !withRuns(r.Holes, p, runs).Covers(hole.Of(p, part.First, part.Last)) {
			return false
		}
	}
	return true
}

// partOf returns the transactions of a partition that the earlier archive i adds to those before it.
func partOf(r metadata.Retention, i int, p txn.Partition) archive.Run {
	part := archive.Run{First: r.FirstOf(p), Last: r.Earlier[i].Cuts[p]}
	for _, before := range r.Earlier[:i] {
		if int(p) < len(before.Cuts) {
			part.First = max(part.First, before.Cuts[p]+1)
		}
	}
	return part
}
