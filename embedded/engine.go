package embedded

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"path"
	"time"

	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/session"
	"github.com/waltz-log/waltz/metadata"
	"github.com/waltz-log/waltz/storage"
)

// createInFlightMax limits how many replicas are created at the same time. They share
// syncs.
const createInFlightMax = 64

// openStorage opens the storage, and creates the replicas that are missing.
func openStorage(ctx context.Context, o Options, c metadata.Cluster) (*storage.Storage, error) {
	so := o.Storage
	so.Dir, so.FS, so.ClusterKey = path.Join(o.Dir, storageDir), o.FS, c.Key
	so.Logger = cmp.Or(so.Logger, o.Logger)
	so.Remedies = storage.Remedies{
		Records: "check the disk and restart the log; if the damage stays, keep the folder, and restore a backup that has reached the log's end into a new one; the other transactions are served",
		Journal: orAccept(o.Dir),
	}
	s, err := storage.Open(ctx, so)
	if err != nil {
		return nil, err
	}
	err = parallel.Each(ctx, c.Partitions, createInFlightMax, func(ctx context.Context, p txn.Partition) error {
		_, err := s.CreateReplica(ctx, p)
		return err
	})
	if err != nil {
		return nil, errors.Join(fmt.Errorf("create replicas: %w", err), s.Close())
	}
	rereadDamaged(ctx, s)
	return s, nil
}

// rereadMax limits how long rereadDamaged delays the start.
const rereadMax = 5 * time.Second

// rereadDamaged tries again to read the records that are marked as damaged. If their whole
// segment can be read now, they are served again.
func rereadDamaged(ctx context.Context, s *storage.Storage) {
	ctx, cancel := context.WithTimeout(ctx, rereadMax)
	defer cancel()
	for _, r := range s.Replicas() {
		for _, d := range r.Damage {
			if r.ClosedBy != nil || ctx.Err() != nil {
				break
			}
			// The storage logs the result. What is still damaged stays refused.
			_, _ = s.Repair(ctx, storage.Repair{Partition: r.Partition, First: d.First, Last: d.Last, Committed: r.Promise.Last}, nil)
		}
	}
}

// checkStorage compares the storage with what the metadata says about it. If the
// storage is older, acknowledged transactions may be lost, and that is an error. If
// the storage is newer, the metadata was restored from an older copy. Then the
// metadata is updated, since the only storage has everything. Replicas that are
// closed because of damage are not compared. They accept no session anyway.
func checkStorage(ctx context.Context, o Options, m metadata.Store, s *storage.Storage) error {
	for _, replica := range s.Replicas() {
		if replica.ClosedBy != nil {
			continue
		}
		state, version, err := metadata.LoadPartition(ctx, m, replica.Partition)
		if err != nil {
			return err
		}
		is := replica.Promise
		if _, old := state.Compare([]session.Told{is.Told(storageName)}); old != nil {
			o.Logger.Warn("metadata is older than the storage, and is brought up to date", "partition", replica.Partition, "session", int64(state.Session), "storage_session", int64(is.Promised))
			if err := renew(ctx, m, s, replica, state, version); err != nil {
				return fmt.Errorf("bring the metadata of partition %d up to date: %w", replica.Partition, err)
			}
			continue
		}
		member, ok := state.Member(storageName)
		if ok && !matches(replica, member) {
			return &LostError{Dir: o.Dir, Partition: replica.Partition}
		}
	}
	return nil
}

// matches reports whether a replica is the one that the metadata describes, and not
// an older copy.
func matches(r storage.ReplicaInfo, m metadata.Member) bool {
	return r.Promise.Replica.Incarnation == m.Incarnation && r.Promise.Installed >= m.Installed
}

// renew updates a partition's metadata from its replica.
func renew(ctx context.Context, m metadata.Store, s *storage.Storage, r storage.ReplicaInfo, state metadata.PartitionState, version metadata.Version) error {
	id := max(state.Session, r.Promise.Promised) + 1 + txn.SessionID(rand.Int64N(session.DrawMax))
	promise, err := s.Open(ctx, session.Open{Partition: r.Partition, Session: id, After: r.Promise.Promised})
	if err != nil {
		return err
	}
	_, err = metadata.SavePartition(ctx, m, r.Partition, state.Renew(id, []session.Held{{Storage: storageName, Promise: promise}}), version)
	return err
}
