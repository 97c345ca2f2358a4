package admin

import (
	"cmp"
	"context"
	"errors"

	"github.com/waltz-log/waltz/internal/core/placement"
	"github.com/waltz-log/waltz/metadata"
)

// Founding describes a new cluster.
type Founding struct {
	Name       string // for people
	Partitions int
	Replicas   int // of each partition; default 3, or the number of storages if it is lower
	Storages   []metadata.Storage
}

const replicasDefault = 3

// Found creates a cluster. It returns the cluster's identity and the storages of every
// partition, which it chooses by their groups. If there is a cluster already, it returns
// [ErrRefused].
func Found(ctx context.Context, m metadata.Store, f Founding) (metadata.Cluster, [][]string, error) {
	founding, err := f.Plan()
	if err != nil {
		return founding.Cluster, nil, err
	}
	err = metadata.Found(ctx, m, founding)
	if errors.Is(err, metadata.ErrVersion) {
		err = refusef("there is a cluster in this metadata already: choose another path or folder, or change this one with the other commands of waltz cluster")
	}
	return founding.Cluster, founding.Targets, err
}

// Check returns an [ErrInvalid] if such a cluster can't be created.
func (f Founding) Check() error {
	_, err := f.Plan()
	return err
}

// Plan returns the metadata of such a cluster, with a new key. It writes nothing.
func (f Founding) Plan() (metadata.Founding, error) {
	f.Replicas = cmp.Or(f.Replicas, min(replicasDefault, len(f.Storages)))
	switch {
	case len(f.Storages) == 0:
		return metadata.Founding{}, invalidf("a cluster needs storages")
	case f.Partitions < 1 || f.Partitions > metadata.PartitionsMax:
		return metadata.Founding{}, invalidf("%d partitions, want 1 to %d", f.Partitions, metadata.PartitionsMax)
	case f.Replicas < 1 || f.Replicas > min(len(f.Storages), metadata.ReplicasMax):
		return metadata.Founding{}, invalidf("%d replicas of each partition, want 1 to %d", f.Replicas, min(len(f.Storages), metadata.ReplicasMax))
	}
	targets, err := placement.Place(places(f.Storages), f.Replicas, f.Partitions)
	if err != nil {
		return metadata.Founding{}, invalidf("%w", err)
	}
	founding := metadata.Founding{
		Cluster:  metadata.NewCluster(f.Name, f.Partitions),
		Storages: f.Storages, Replication: metadata.Replication{Replicas: f.Replicas}, Targets: targets,
	}
	if err := founding.Validate(); err != nil {
		return founding, invalidf("%w", err)
	}
	return founding, nil
}

// places converts storages to those of package placement.
func places(storages []metadata.Storage) (all []placement.Storage) {
	for _, s := range storages {
		group := cmp.Or(s.Group, s.Name)
		all = append(all, placement.Storage{Name: s.Name, Group: group, Draining: s.State == metadata.Draining})
	}
	return all
}
