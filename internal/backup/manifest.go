package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/archive/objectstore"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/text/runbook"
	"github.com/waltz-log/waltz/metadata"
	"github.com/waltz-log/waltz/waltz"
)

// describe returns the manifest of the log, without the names of kinds.
//
// A backup of this log has its ancestors already, so it continues without the log's metadata.
func (r *run) describe(ctx context.Context) (Manifest, error) {
	m := Manifest{ClusterKey: r.client.LogID(), Name: r.client.Name(), Partitions: r.client.Partitions(), Packs: r.Packs}
	empty, err := isEmpty(ctx, r.store)
	if err != nil {
		return m, err
	}
	r.exists = !empty
	stored, err := first(ctx, r.store)
	readable := err == nil // OpenWriter reports the errors of the store
	if readable && stored.ClusterKey == m.ClusterKey {
		m.Ancestors = stored.Ancestors
		return m, nil
	}
	m.Ancestors, err = r.ancestors(ctx)
	switch {
	case readable: // the ancestors only improve the message
		return m, m.checkSame(r.store, &stored.Manifest)
	case err == nil && empty:
		err = r.chooseBegin(ctx, &m)
	}
	return m, err
}

// requirePacks returns [ErrNoPacks] if the options need packs, and the backup neither has nor gets any.
func (r *run) requirePacks(ctx context.Context, m *Manifest) error {
	if m.Packs || !r.Check && r.PruneAfter == 0 {
		return nil
	}
	retention, err := r.retention(ctx)
	if err == nil && retention.Archive == "" {
		err = fmt.Errorf("%w: checking and pruning need them", ErrNoPacks)
	}
	return err
}

func (r *run) ancestors(ctx context.Context) ([]metadata.Ancestor, error) {
	ctx, cancel := context.WithTimeout(ctx, r.Timeout)
	defer cancel()
	ancestors, err := r.client.Ancestors(ctx)
	var all []metadata.Ancestor
	for _, a := range ancestors {
		all = append(all, metadata.Ancestor{Key: a.LogID, RestoredAt: a.RestoredAt, Cuts: a.Cuts, Backup: a.Backup, Moved: a.Moved})
	}
	return all, err
}

func (r *run) retention(ctx context.Context) (waltz.Retention, error) {
	ctx, cancel := context.WithTimeout(ctx, r.Timeout)
	defer cancel()
	return r.client.Retention(ctx)
}

func (r *run) bounds(ctx context.Context, p txn.Partition) (waltz.Bounds, error) {
	ctx, cancel := context.WithTimeout(ctx, r.Timeout)
	defer cancel()
	return r.client.Bounds(ctx, p)
}

// limitsOf returns what a manifest keeps of a retention.
func limitsOf(r waltz.Retention) *metadata.Retention {
	if r.Bytes == 0 && r.Age == 0 && !r.Discard {
		return nil
	}
	return &metadata.Retention{Bytes: r.Bytes, Age: r.Age, Discard: r.Discard}
}

// chooseBegin completes the manifest of a new backup.
func (r *run) chooseBegin(ctx context.Context, m *Manifest) error {
	retention, err := r.retention(ctx)
	if err != nil {
		return err
	}
	m.Retention = limitsOf(retention)
	m.Holes = retention.Holes
	m.Packs = m.Packs || retention.Archive != "" || len(m.Holes) > 0
	if err := r.requirePacks(ctx, m); err != nil {
		return err
	}
	if retention.Discard {
		return r.beginAtFirst(ctx, m)
	}
	if r.isAt(retention.Archive) {
		if err := r.checkNothingTrimmed(ctx, retention); err != nil {
			return err
		}
	} else if retention.Archive != "" {
		r.Logger.Warn("this backup is not the log's archive, so trimming does not use it", "destination", r.store.String(), "archive", retention.Archive)
	}
	if retention.First != nil || len(m.Holes) > 0 { // no earlier backup is whole, so this one depends on none
		for _, first := range retention.First {
			m.Begin = append(m.Begin, End{Last: first - 1})
		}
		return nil
	}
	earlier := earlierBackup(m, retention)
	if !m.Packs || earlier == nil || r.isAt(earlier.Address) || slices.Max(earlier.Cuts) == txn.None {
		return nil
	}
	return r.beginAfter(ctx, m, earlier)
}

// isAt reports whether an address names the backup's store.
func (r *run) isAt(address string) bool {
	dir, isS3, err := objectstore.Parse(address)
	if isS3 {
		bucket, _, _ := strings.Cut(address, "?")
		return strings.TrimRight(bucket, "/") == r.store.String()
	}
	return err == nil && dir == r.store.String()
}

// earlierBackup returns the backup that has the most of the log's past, or nil: the archive that the
// log has had before, or the backup from which it was restored.
func earlierBackup(m *Manifest, retention waltz.Retention) *metadata.EarlierArchive {
	if n := len(retention.Earlier); n > 0 && retention.Earlier[n-1].LogID == m.ClusterKey {
		e := retention.Earlier[n-1]
		return &metadata.EarlierArchive{Address: e.Address, ClusterKey: e.LogID, Cuts: e.Cuts}
	}
	if n := len(m.Ancestors); n > 0 && m.Ancestors[n-1].Backup != "" && len(m.Ancestors[n-1].Cuts) == m.Partitions {
		a := m.Ancestors[n-1]
		return &metadata.EarlierArchive{Address: a.Backup, ClusterKey: a.Key, Cuts: a.Cuts}
	}
	return nil
}

// checkNothingTrimmed refuses to begin the log's archive again if the log depends on what it had.
func (r *run) checkNothingTrimmed(ctx context.Context, retention waltz.Retention) error {
	return eachPartition(ctx, r.client.Partitions(), asksMax, func(ctx context.Context, p txn.Partition) error {
		elsewhere := txn.None
		if retention.First != nil {
			elsewhere = retention.First[p] - 1
		}
		for _, e := range retention.Earlier {
			elsewhere = max(elsewhere, e.Cuts[p])
		}
		elsewhere = retention.Holes.Next(p, elsewhere+1) - 1
		bounds, err := r.bounds(ctx, p)
		if err != nil || bounds.LocalStart <= elsewhere+1 {
			return err
		}
		return fmt.Errorf("%w: %s had the only copy of transactions %d to %d of partition %d. Check that it is mounted, or put it back. "+
			"If it is lost, follow %s",
			ErrEmptyArchive, r.store, elsewhere+1, bounds.LocalStart-1, p, runbook.ArchiveDamaged.URL())
	})
}

// beginAtFirst lets the chain begin at the first transactions that a log still has.
func (r *run) beginAtFirst(ctx context.Context, m *Manifest) error {
	begin := make([]End, m.Partitions)
	err := eachPartition(ctx, m.Partitions, asksMax, func(ctx context.Context, p txn.Partition) error {
		bounds, err := r.bounds(ctx, p)
		begin[p].Last = bounds.First - 1
		return err
	})
	if err == nil && slices.ContainsFunc(begin, func(e End) bool { return e.Last != txn.None }) {
		m.Begin = begin
	}
	return err
}

// beginAfter lets the chain begin after the cuts of an earlier backup, unless a recovery with a loss
// has taken the log below them. It then lacks a cut's transaction, or has one from after the restore.
func (r *run) beginAfter(ctx context.Context, m *Manifest, earlier *metadata.EarlierArchive) error {
	begin := make([]End, m.Partitions)
	err := eachPartition(ctx, m.Partitions, streamsMax, func(ctx context.Context, p txn.Partition) error {
		end := &begin[p]
		if end.Last = earlier.Cuts[p]; end.Last == txn.None {
			return nil
		}
		ctx, cancel := context.WithTimeout(ctx, r.Timeout)
		defer cancel()
		found, err := r.client.Fetch(ctx, p, []txn.ID{end.Last})
		if err != nil {
			return err
		}
		if earlier.ClusterKey != m.ClusterKey && found[0].Time.After(m.Ancestors[len(m.Ancestors)-1].RestoredAt) {
			return waltz.ErrDiverged
		}
		end.Stamp = found[0].Stamp
		end.Time = txn.TimestampOf(found[0].Time)
		return nil
	})
	if errors.Is(err, waltz.ErrOutOfRange) || errors.Is(err, waltz.ErrDiverged) {
		return nil
	}
	m.Earlier = earlier
	m.Begin = begin
	return err
}
