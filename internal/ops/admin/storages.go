package admin

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/metadata"
)

// PutStorage implements [Operator].
func (c *Cluster) PutStorage(ctx context.Context, s metadata.Storage, update bool) error {
	if _, err := metadata.LoadCluster(ctx, c.Metadata); err != nil {
		return err
	}
	old, version, err := metadata.LoadStorage(ctx, c.Metadata, s.Name)
	switch {
	case err == nil && !update:
		return refusef("there is a storage %s already; its address is %s", s.Name, old.Address)
	case errors.Is(err, metadata.ErrNotFound) && update:
		return refusef("there is no storage %s", s.Name)
	case err != nil && !errors.Is(err, metadata.ErrNotFound):
		return invalidf("%w", err)
	}
	if update {
		s.State = old.State
		s.Address = cmp.Or(s.Address, old.Address)
		s.Group = cmp.Or(s.Group, old.Group)
	}
	if err := c.addressIsFree(ctx, s); err != nil {
		return err
	}
	if _, err = metadata.SaveStorage(ctx, c.Metadata, s, version); err != nil && !metadata.IsStoreError(err) {
		return invalidf("%w", err)
	}
	if err == nil {
		c.logger().Info("storage put", "storage", s.Name, "address", s.Address, "group", s.Group)
	}
	return err
}

// addressIsFree returns an error if another storage has the same address. Otherwise its
// disk would count as two.
func (c *Cluster) addressIsFree(ctx context.Context, s metadata.Storage) error {
	storages, err := metadata.ListStorages(ctx, c.Metadata)
	if err != nil {
		return err
	}
	for _, other := range storages {
		if other.Name != s.Name && other.Address == s.Address {
			return refusef("storage %s has the address %s already: each storage needs its own", other.Name, s.Address)
		}
	}
	return nil
}

// DrainStorage implements [Operator].
func (c *Cluster) DrainStorage(ctx context.Context, name string, undo bool) (int, error) {
	_, states, err := c.states(ctx)
	if err != nil {
		return 0, err
	}
	s, version, err := c.storage(ctx, name)
	if err != nil {
		return 0, err
	}
	want := metadata.Draining
	if undo {
		want = metadata.InService
	}
	replicas := replicasOf(states, name)
	if s.State == want {
		return replicas, nil
	}
	s.State = want
	_, err = metadata.SaveStorage(ctx, c.Metadata, s, version)
	if err == nil {
		c.logger().Info("storage changed", "storage", name, "state", want, "replicas", replicas)
	}
	return replicas, err
}

// RemoveStorage implements [Operator].
func (c *Cluster) RemoveStorage(ctx context.Context, name string) error {
	s, version, err := c.storage(ctx, name)
	if err != nil {
		return err
	}
	if s.State != metadata.Draining {
		return refusef("storage %s is in service: drain it first", name)
	}
	_, states, err := c.states(ctx)
	if err != nil {
		return err
	}
	if n := replicasOf(states, name); n > 0 {
		return refusef("storage %s has replicas of %d partitions: move them first, for example with waltz cluster rebalance", name, n)
	}
	if err := c.blockNewReplicas(ctx, name, len(states)); err != nil {
		return err
	}
	if err := metadata.DeleteStorage(ctx, c.Metadata, name, version); err != nil {
		return err
	}
	c.logger().Info("storage removed", "storage", name)
	return nil
}

// blockNewReplicas makes sure that no other command can still bring a replica to a storage
// that is being removed. Such a command may have read the state of a partition before the
// storage was draining. So blockNewReplicas writes the state of every partition again
// without a change. This gives the state a new version, and the other command's
// compare-and-set fails. A command that begins later sees that the storage is draining or
// gone. If the storage is put into service again in the meantime, its own version changes,
// and the removal fails.
func (c *Cluster) blockNewReplicas(ctx context.Context, name string, partitions int) error {
	for p := range partitions {
		err := c.change(ctx, txn.Partition(p), func(m *metadata.PartitionState) error {
			if slices.Contains(m.Replicas(), name) {
				return refusef("storage %s has just got a replica of partition %d: move it first", name, p)
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func (c *Cluster) storage(ctx context.Context, name string) (metadata.Storage, metadata.Version, error) {
	s, version, err := metadata.LoadStorage(ctx, c.Metadata, name)
	if errors.Is(err, metadata.ErrNotFound) {
		err = invalidf("there is no storage %q", name)
	}
	return s, version, err
}

// replicasOf returns how many partitions have a storage as a member or in their target.
func replicasOf(states []metadata.PartitionState, name string) (n int) {
	for _, m := range states {
		if slices.Contains(m.Replicas(), name) {
			n++
		}
	}
	return n
}
