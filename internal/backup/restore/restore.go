// Package restore makes a new log from a backup. It speaks to the storages as a server does when it
// opens a session, and needs no server. [NewPlan] decides what is restored, and [Run] writes it.
//
// An attempt takes these steps. It may be killed between any two of them, or within one:
//
//  1. Claim. It checks that there is no log, and writes the key [metadata.RestoreKey] with the new
//     cluster's identity and a new session number. No cluster can be created while that key exists.
//  2. Open. All replicas promise the session. An earlier attempt that still runs can't write any more.
//     If the log starts above 0, they get that start and the session map below it.
//  3. Copy. The replicas get the records that they lack, byte for byte. Then they get the void records that
//     the cut has parted from their transactions, with new IDs.
//  4. Install. Only when all partitions are whole, the replicas install the session.
//  5. Record. It writes members, storages, names of kinds, ancestors and the retention, and marks the
//     key as complete.
//  6. Publish. It writes the cluster's own entry, and deletes the key.
//
// Servers need the cluster's entry, so none serves a part of the log. An attempt that finds the key
// complete does only step 6. All changes of the key and of partitions are compare-and-set. So of two
// attempts at the same time, at most one completes.
//
// The restored log has a new cluster key, because the IDs beyond its cuts will mean other
// transactions. Its ancestors are in its metadata, so that a view can prove that it is not ahead.
//
// A log starts above 0 if it discards, or if the restore adopts the backup's packs. Those then become
// an earlier archive of the new log. A restore never writes to a backup, and neither does its log.
// Storages can't have a hole, so the packs below the last hole of a partition are always adopted.
package restore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/waltz-log/waltz/internal/backup"
	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/session"
	"github.com/waltz-log/waltz/internal/servicestate/contract"
	"github.com/waltz-log/waltz/metadata"
)

// ErrOccupied: the place has a log, or a part of another one. Nothing was changed.
var ErrOccupied = errors.New("a restore never overwrites a log")

// Storage is the part of a storage that a restore calls. Open creates a replica that is missing. Changes
// are durable on return. Methods are called concurrently, for different partitions.
type Storage interface {
	Open(ctx context.Context, m session.Open) (session.Promise, error)
	Truncate(ctx context.Context, m session.Truncate) error
	Copy(ctx context.Context, m session.Copy) error
	Trim(ctx context.Context, m session.Trim) error
	Install(ctx context.Context, m session.Install) error
	io.Closer
}

// Storages reaches the storages of the new log by their names.
type Storages interface {
	// ClusterKey returns the key of the cluster that a storage belongs to, or "". It changes nothing.
	ClusterKey(ctx context.Context, name string) (string, error)
	// Join makes a storage a part of a cluster.
	Join(ctx context.Context, name, clusterKey string) (Storage, error)
}

// Options describe a restore.
type Options struct {
	Backup   *backup.Reader
	Address  string        // of the backup, for the ancestors; it has no secrets
	Adopt    *Adoption     // nil copies all records
	Until    txn.Timestamp // each partition ends before its first later record; 0: all records
	Cut      []txn.ID      // the highest ID that is restored of each partition; nil: no limit
	Metadata metadata.Store
	Storages Storages
	// Founding is the new cluster, with a new key and as many partitions as the backup. If an earlier
	// attempt has begun, its identity is kept.
	Founding metadata.Founding
	// Progress is called with the number of records that all their replicas have. It may be nil.
	Progress func(records int64)

	archives []Archive // that a plan has opened, the oldest first; the last one is the backup itself
	moved    bool      // see [Plan.MoveFrom]

	voids []record.Record // that a plan has found after the cut, without their positions
}

// Result describes a restored log.
type Result struct {
	Cluster   metadata.Cluster
	From      metadata.Ancestor // the log of the backup, and where it was cut
	Bytes     int64             // of the records that this attempt has copied, counted once
	Starts    []txn.ID          // the first transaction that the storages have of each partition
	Retention metadata.Retention
}

// Run restores a backup, or continues where an earlier attempt has stopped. Errors can be [ErrOccupied],
// [ErrNothingToAdopt], and the DamageError of package backup or archive.
func Run(ctx context.Context, o Options) (Result, error) {
	a := &attempt{Options: o}
	if err := a.look(ctx); err != nil {
		return Result{}, err
	}
	if !a.claim.Complete {
		if err := a.fill(ctx); err != nil {
			return Result{}, err
		}
	}
	return a.publish(ctx)
}

// attempt is one call of Run.
type attempt struct {
	Options
	claim      claim
	version    metadata.Version // of the claim
	partitions []*partition
	cuts       []txn.ID // the last transaction that each partition has of the backup
	retention  metadata.Retention
	bytes      int64
}

// storageNames returns all storages of the new log.
func (a *attempt) storageNames() []string {
	names := slices.Concat(a.Founding.Targets...)
	for _, s := range a.Founding.Storages {
		names = append(names, s.Name)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// fill takes the steps 1 to 5.
func (a *attempt) fill(ctx context.Context) error {
	if err := a.checkEmpty(ctx); err != nil {
		return err
	}
	if err := a.planCut(ctx); err != nil {
		return err
	}
	if err := a.planStarts(ctx); err != nil {
		return err
	}
	if err := a.take(ctx); err != nil {
		return err
	}
	if err := a.fillStorages(ctx); err != nil {
		return err
	}
	return a.record(ctx)
}

// planCut gives Cut its default. No cut lies below what the backup has.
func (a *attempt) planCut(ctx context.Context) (err error) {
	switch {
	case a.Cut != nil:
		a.Cut = slices.Clone(a.Cut)
	case a.Adopt != nil && a.Until != 0: // the copy alone would not see times below the start
		if a.Cut, err = a.Backup.TimeCut(ctx, a.Until); err != nil {
			return err
		}
	default:
		a.Cut = a.Backup.Last()
	}
	for p, first := range a.Backup.First() {
		a.Cut[p] = max(a.Cut[p], first-1)
	}
	return nil
}

// prepare takes step 2. It changes no records unless all replicas can be used.
func (a *attempt) prepare(ctx context.Context, storages map[string]Storage) error {
	setting, err := a.setting()
	if err != nil {
		return err
	}
	if err := a.each(ctx, func(ctx context.Context, p *partition) error { return p.open(ctx, storages) }); err != nil {
		return err
	}
	return a.each(ctx, func(ctx context.Context, p *partition) error {
		if a.hasRetention() {
			if err := p.trim(ctx, setting); err != nil {
				return err
			}
		}
		return p.align(ctx, a.Cut[p.number])
	})
}

func (a *attempt) fillStorages(ctx context.Context) (err error) {
	storages := map[string]Storage{}
	defer func() {
		for _, s := range storages {
			err = errors.Join(err, s.Close())
		}
	}()
	for _, name := range a.storageNames() {
		s, err := a.Storages.Join(ctx, name, a.claim.Cluster.Key)
		if err != nil {
			return err
		}
		storages[name] = s
	}
	if err := a.prepare(ctx, storages); err != nil {
		return err
	}
	if err := a.copyAll(ctx); err != nil {
		return err
	}
	for _, p := range a.partitions {
		a.cuts = append(a.cuts, p.last)
	}
	if err := a.appendVoids(ctx); err != nil {
		return err
	}
	return a.each(ctx, func(ctx context.Context, p *partition) error { return p.install(ctx) })
}

// record writes all metadata but the cluster's own entry.
func (a *attempt) record(ctx context.Context) error {
	err := a.each(ctx, func(ctx context.Context, p *partition) error {
		return p.save(ctx, a.Metadata, metadata.PartitionState{Target: p.target}.Renew(p.session, p.held()))
	})
	if err != nil {
		return overtaken(err)
	}
	if err := a.saveRetention(ctx); err != nil {
		return fmt.Errorf("record the retention: %w", err)
	}
	from := metadata.Ancestor{Key: a.Backup.ClusterKey, Cuts: a.cuts, Backup: a.Address, Moved: a.moved, RestoredAt: time.Now().UTC().Truncate(time.Microsecond)}
	if err := metadata.SaveAncestors(ctx, a.Metadata, metadata.Descend(a.Backup.Ancestors, from)); err != nil {
		return fmt.Errorf("record the ancestors: %w", err)
	}
	if err := metadata.AddKinds(ctx, a.Metadata, a.Backup.Kinds); err != nil {
		return fmt.Errorf("record the names of kinds: %w", err)
	}
	if document := a.Backup.Declarations; document != nil {
		err := metadata.SaveDeclarations(ctx, a.Metadata, contract.ForRestoredLog(document), metadata.Absent)
		if err != nil && !errors.Is(err, metadata.ErrVersion) { // an interrupted restore may have stored them
			return fmt.Errorf("record the declarations of services: %w", err)
		}
	}
	if err := a.Founding.SaveStorages(ctx, a.Metadata); err != nil {
		return fmt.Errorf("record the storage nodes: %w", err)
	}
	a.claim.Complete = true
	return a.saveClaim(ctx)
}

// publish takes step 6.
func (a *attempt) publish(ctx context.Context) (Result, error) {
	all, err := metadata.LoadAncestors(ctx, a.Metadata)
	if err != nil {
		return Result{}, err
	}
	if len(all) == 0 {
		return Result{}, errors.New("the metadata has lost the ancestors of the restored log: restore into an empty place")
	}
	r := Result{Cluster: a.claim.Cluster, From: all[len(all)-1], Bytes: a.bytes}
	if r.Retention, _, err = metadata.LoadRetention(ctx, a.Metadata); err != nil {
		return Result{}, err
	}
	if r.Starts, err = a.loadStarts(ctx); err != nil {
		return Result{}, err
	}
	err = metadata.SaveCluster(ctx, a.Metadata, a.claim.Cluster)
	if errors.Is(err, metadata.ErrVersion) { // an earlier attempt may have written it
		var found metadata.Cluster
		if found, err = metadata.LoadCluster(ctx, a.Metadata); err == nil && found != a.claim.Cluster {
			err = a.hasLog(ctx, found)
		}
	}
	if err != nil {
		return Result{}, err
	}
	if err := a.Metadata.Delete(ctx, metadata.RestoreKey, a.version); err != nil && !errors.Is(err, metadata.ErrNotFound) {
		return Result{}, err
	}
	return r, nil
}

// loadStarts returns the local starts, which an earlier attempt may have chosen.
func (a *attempt) loadStarts(ctx context.Context) ([]txn.ID, error) {
	starts := make([]txn.ID, a.claim.Cluster.Partitions)
	for p := range starts {
		state, _, err := metadata.LoadPartition(ctx, a.Metadata, txn.Partition(p))
		if err != nil {
			return nil, err
		}
		starts[p] = state.Start
	}
	return starts, nil
}
