package metadata

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/waltz-log/waltz/internal/base/parallel"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/session"
)

// FormatVersion is the format version of the values that this package stores. A cluster
// with a newer version is refused. See also [RaiseFormat].
const FormatVersion = 1

// PartitionsMax is the highest number of partitions of a new cluster. One server may own all of
// them, and each partition needs memory and open files in its storages.
const PartitionsMax = 4096

// ExistingPartitionsMax is the highest number of partitions of a cluster that can be opened. The
// first release created clusters of that size.
const ExistingPartitionsMax = 65536

// ErrNewerFormat: the cluster was created or upgraded by a newer version of Waltz.
var ErrNewerFormat = errors.New("cluster metadata has a newer format than this version knows")

// ErrRestoring: a backup is being restored into the metadata, so there is no cluster yet.
var ErrRestoring = errors.New("a restore into this place has not finished: let it finish, or run waltz restore again")

// Cluster is the identity of a log. It never changes after [Create].
type Cluster struct {
	FormatVersion int    `json:"format_version"`
	Key           string `json:"key"` // random; servers, storages and clients refuse each other if it differs
	Name          string `json:"name"`
	Partitions    int    `json:"partitions"`
}

// NewCluster returns the identity of a new cluster, with a random key.
func NewCluster(name string, partitions int) Cluster {
	var key [16]byte
	_, _ = rand.Read(key[:]) // never fails
	return Cluster{FormatVersion: FormatVersion, Key: hex.EncodeToString(key[:]), Name: name, Partitions: partitions}
}

// PartitionState is the entry of one partition. docs/internals/replication.md calls it M.
type PartitionState = session.PartitionState

// Member is a replica of the store session that opened last.
type Member = session.Member

// Founding describes a new cluster.
type Founding struct {
	Cluster     Cluster
	Storages    []Storage
	Replication Replication // not stored if it is zero
	Targets     [][]string  // names of the storages of each partition
}

// Create creates a cluster whose partitions all have the same storages. See [Found].
func Create(ctx context.Context, s Store, c Cluster, target []string) error {
	f := Founding{Cluster: c}
	if c.Partitions <= PartitionsMax {
		f.Targets = slices.Repeat([][]string{target}, max(c.Partitions, 0))
	}
	return Found(ctx, s, f)
}

// Found creates a cluster. If the metadata has one already, it returns [ErrVersion]. If
// FormatVersion is 0, Found sets the current one.
//
// Found writes the storages first, then the partitions, and the entry of the cluster
// last. So after a crash there is no cluster yet, and Found can be called again.
func Found(ctx context.Context, s Store, f Founding) error {
	if err := f.Validate(); err != nil {
		return fmt.Errorf("create cluster: %w", err)
	}
	if err := f.write(ctx, s); err != nil {
		return fmt.Errorf("create cluster %q: %w", f.Cluster.Name, err)
	}
	return nil
}

// write does the work of [Found].
func (f Founding) write(ctx context.Context, s Store) error {
	if _, err := LoadCluster(ctx, s); !errors.Is(err, ErrNotFound) {
		if err == nil {
			err = &KeyError{Op: "set", Key: clusterKey, Err: ErrVersion}
		}
		return err
	}
	if err := CheckNotRestoring(ctx, s); err != nil {
		return err
	}

	if err := f.SaveStorages(ctx, s); err != nil {
		return err
	}
	err := parallel.Each(ctx, len(f.Targets), createInFlightMax, func(ctx context.Context, p txn.Partition) error {
		return createPartition(ctx, s, p, f.Targets[p])
	})
	if err != nil {
		return err
	}

	c := f.Cluster
	c.FormatVersion = cmp.Or(c.FormatVersion, FormatVersion)
	return SaveCluster(ctx, s, c)
}

// SaveCluster writes the cluster's own entry, or returns [ErrVersion] if there is one. From then
// on, servers serve the cluster. So it is the last step of [Found], and of a restore.
func SaveCluster(ctx context.Context, s Store, c Cluster) error {
	_, err := save(ctx, s, clusterKey, c, Absent)
	return err
}

// CheckNotRestoring returns [ErrRestoring] if the metadata has [RestoreKey].
func CheckNotRestoring(ctx context.Context, s Store) error {
	switch _, _, err := s.Get(ctx, RestoreKey); {
	case err == nil:
		return ErrRestoring
	case errors.Is(err, ErrNotFound):
		return nil
	default:
		return err
	}
}

// createInFlightMax is how many partitions Found writes at the same time. A store that
// groups changes needs only a few writes for them.
const createInFlightMax = 256

// Validate returns an error that names every mistake in f.
func (f Founding) Validate() error {
	errs := []error{f.Cluster.validate(PartitionsMax)}
	if len(f.Targets) != f.Cluster.Partitions {
		errs = append(errs, fmt.Errorf("%d targets for %d partitions", len(f.Targets), f.Cluster.Partitions))
	}
	names := map[string]string{} // by address
	for _, storage := range f.Storages {
		_, err := storage.withDefaults()
		errs = append(errs, err)
		if other, taken := names[storage.Address]; taken {
			errs = append(errs, fmt.Errorf("storages %q and %q have the same address %s: each storage needs its own", other, storage.Name, storage.Address))
		}
		names[storage.Address] = storage.Name
	}
	for p, target := range f.Targets {
		if name, ok := namedTwice(target); ok {
			errs = append(errs, fmt.Errorf("partition %d: storage %q is named twice: its replica would count as two", p, name))
			break // most likely all partitions have the same mistake
		}
	}
	return errors.Join(errs...)
}

func namedTwice(target []string) (string, bool) {
	for i, name := range target {
		if slices.Contains(target[:i], name) {
			return name, true
		}
	}
	return "", false
}

// SaveStorages writes the storages and the replication. It corrects or deletes the
// storages that an interrupted call has left.
func (f Founding) SaveStorages(ctx context.Context, s Store) error {
	left, err := StorageNames(ctx, s)
	if err != nil {
		return err
	}
	for _, name := range left {
		_, version, err := s.Get(ctx, StorageKey(name))
		if err == nil && !slices.ContainsFunc(f.Storages, func(storage Storage) bool { return storage.Name == name }) {
			err = DeleteStorage(ctx, s, name, version)
		}
		if err != nil {
			return err
		}
	}
	for _, storage := range f.Storages {
		_, version, err := LoadStorage(ctx, s, storage.Name)
		if err == nil || errors.Is(err, ErrNotFound) {
			_, err = SaveStorage(ctx, s, storage, version)
		}
		if err != nil {
			return err
		}
	}
	if f.Replication == (Replication{}) {
		return nil
	}
	_, version, err := LoadReplication(ctx, s)
	if err != nil {
		return err
	}
	_, err = SaveReplication(ctx, s, f.Replication, version)
	return err
}

func (c Cluster) validate(partitionsMax int) error {
	var errs []error
	if c.Key == "" {
		errs = append(errs, errors.New("its key is empty"))
	}
	if c.Partitions < 1 || c.Partitions > partitionsMax {
		errs = append(errs, fmt.Errorf("%d partitions, want 1 to %d", c.Partitions, partitionsMax))
	}
	if c.FormatVersion > FormatVersion {
		errs = append(errs, fmt.Errorf("%w: %d, this one knows up to %d", ErrNewerFormat, c.FormatVersion, FormatVersion))
	}
	return errors.Join(errs...)
}

// createPartition writes the state of a new partition, and replaces what an interrupted
// call has left. It refuses to replace a partition that has had a session, because that
// one has a log.
func createPartition(ctx context.Context, s Store, p txn.Partition, target []string) error {
	found, version, err := loadOr(ctx, s, PartitionKey(p), PartitionState{})
	if err != nil {
		return err
	}
	if found.Session > 0 {
		return fmt.Errorf("partition %d has a log already, but the metadata has lost the cluster's own entry: restore the metadata from a backup", p)
	}
	_, err = SavePartition(ctx, s, p, PartitionState{Target: target}, version)
	return err
}

// LoadCluster reads the cluster's identity. Errors can be [ErrNotFound], if there is no
// cluster, and [ErrNewerFormat].
func LoadCluster(ctx context.Context, s Store) (Cluster, error) {
	c, _, err := load[Cluster](ctx, s, clusterKey)
	if err == nil {
		err = c.validate(ExistingPartitionsMax)
	}
	return c, err
}

// LoadPartition reads a partition's state and its version. [ErrNotFound] means that the
// state was lost, not that the log is empty: every partition gets its state when the
// cluster is created. So an operator must repair it.
func LoadPartition(ctx context.Context, s Store, p txn.Partition) (PartitionState, Version, error) {
	return load[PartitionState](ctx, s, PartitionKey(p))
}

// SavePartition writes a partition's state if it still has the version that was read, and
// returns the new version. Errors can be [ErrVersion] and [ErrUnknown].
func SavePartition(ctx context.Context, s Store, p txn.Partition, m PartitionState, version Version) (Version, error) {
	return save(ctx, s, PartitionKey(p), m, version)
}

func load[T any](ctx context.Context, s Store, key string) (v T, version Version, err error) {
	data, version, err := s.Get(ctx, key)
	if err != nil {
		return v, version, err
	}
	if err := json.Unmarshal(data, &v); err != nil {
		return v, version, &KeyError{Op: "decode", Key: key, Err: err}
	}
	return v, version, nil
}

// loadOr is like load, but returns a default and the version Absent if the key does not exist.
func loadOr[T any](ctx context.Context, s Store, key string, missing T) (T, Version, error) {
	v, version, err := load[T](ctx, s, key)
	if errors.Is(err, ErrNotFound) {
		return missing, Absent, nil
	}
	return v, version, err
}

// bulkReader is a Store that reads all values directly below a key at once, in the order of their names.
type bulkReader interface {
	VisitValuesBelow(ctx context.Context, key string, visit func(value []byte) error) error
}

// list reads all values directly below a key, in the order of their names.
func list[T any](ctx context.Context, s Store, key string) ([]T, error) {
	if bulk, is := s.(bulkReader); is {
		var all []T
		err := bulk.VisitValuesBelow(ctx, key, func(value []byte) error {
			all = append(all, *new(T))
			return json.Unmarshal(value, &all[len(all)-1])
		})
		return all, err
	}
	names, err := s.List(ctx, key)
	if err != nil {
		return nil, err
	}
	return loadAll[T](ctx, s, key, names)
}

// loadsAtOnce is how many values loadAll reads in one round trip to the store.
const loadsAtOnce = 32

// loadAll reads the values with these names below a key.
func loadAll[T any](ctx context.Context, s Store, key string, names []string) ([]T, error) {
	found, err := parallel.Collect(ctx, len(names), loadsAtOnce, func(ctx context.Context, i int) ([]T, error) {
		v, _, err := load[T](ctx, s, key+"/"+names[i])
		if errors.Is(err, ErrNotFound) {
			return nil, nil // it was deleted after the names were listed
		}
		return []T{v}, err
	})
	if err != nil {
		return nil, err
	}
	return slices.Concat(found...), nil
}

func save[T any](ctx context.Context, s Store, key string, v T, version Version) (Version, error) {
	data, err := json.Marshal(v)
	if err != nil {
		return version, &KeyError{Op: "encode", Key: key, Err: err}
	}
	return s.Set(ctx, key, data, version)
}
