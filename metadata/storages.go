package metadata

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
)

// StorageState says whether a storage may get replicas.
type StorageState string

const (
	// InService says that replicas may be placed on the storage.
	InService StorageState = "in_service"
	// Draining says that the storage gets no new replicas, and that its replicas should
	// be moved to other storages. Until then, it goes on serving them.
	Draining StorageState = "draining"
)

// Storage is one storage of the cluster. Servers find it by this entry.
type Storage struct {
	Name    string       `json:"name"`    // never changes; the members and targets of partitions refer to it
	Address string       `json:"address"` // host:port of its gRPC service
	Group   string       `json:"group"`   // storages that may fail together, such as those of one rack; default: the name
	State   StorageState `json:"state"`
}

// Replication says how many replicas each partition should have.
type Replication struct {
	Replicas int `json:"replicas"`
}

// ReplicasMax is the highest number of replicas of one partition.
const ReplicasMax = 7

// nameMax is the longest name of a storage or a server, in bytes.
const nameMax = 64

// withDefaults returns a copy with the defaults filled in, and an error that names every
// mistake.
func (s Storage) withDefaults() (Storage, error) {
	s.Group = cmp.Or(s.Group, s.Name)
	s.State = cmp.Or(s.State, InService)
	errs := []error{checkName(s.Name), checkName(s.Group), checkAddress(s.Address)}
	if s.State != InService && s.State != Draining {
		errs = append(errs, fmt.Errorf("state %q is neither %s nor %s", s.State, InService, Draining))
	}
	if err := errors.Join(errs...); err != nil {
		return s, fmt.Errorf("storage %q: %w", s.Name, err)
	}
	return s, nil
}

// checkName returns an error if a name can't be used in a key or in a list on the command
// line.
func checkName(name string) error {
	if !plain(name) || len(name) > nameMax || strings.Trim(name, ".") == "" {
		return fmt.Errorf("name %q: want 1 to %d letters, digits, '-', '_' and '.'", name, nameMax)
	}
	return nil
}

// checkAddress returns an error if an address is not host:port.
func checkAddress(address string) error {
	if host, port, err := net.SplitHostPort(address); err != nil || host == "" || port == "" {
		return fmt.Errorf("address %q is not host:port", address)
	}
	return nil
}

// LoadStorage reads one storage and its version, or returns [ErrNotFound].
func LoadStorage(ctx context.Context, s Store, name string) (Storage, Version, error) {
	if err := checkName(name); err != nil {
		return Storage{}, Absent, err
	}
	return load[Storage](ctx, s, StorageKey(name))
}

// SaveStorage changes a storage if it still has the version that was read, and returns
// the new version. With the version [Absent], it adds the storage. If the group is empty,
// it is set to the storage's name. If the state is empty, it is set to [InService].
// Errors can be [ErrVersion] and [ErrUnknown].
func SaveStorage(ctx context.Context, s Store, storage Storage, version Version) (Version, error) {
	storage, err := storage.withDefaults()
	if err != nil {
		return version, err
	}
	return save(ctx, s, StorageKey(storage.Name), storage, version)
}

// DeleteStorage removes a storage if it still has the version that was read. The caller
// must make sure that no partition has the storage as a member or in its target. Errors
// can be [ErrNotFound], [ErrVersion] and [ErrUnknown].
func DeleteStorage(ctx context.Context, s Store, name string, version Version) error {
	if err := checkName(name); err != nil {
		return err
	}
	return s.Delete(ctx, StorageKey(name), version)
}

// ListStorages returns all storages, sorted by name. To hear of changes, watch
// [StoragesKey].
func ListStorages(ctx context.Context, s Store) ([]Storage, error) {
	names, err := StorageNames(ctx, s)
	if err != nil {
		return nil, err
	}
	return loadAll[Storage](ctx, s, StoragesKey, names)
}

// LoadReplication reads how many replicas each partition should have, and the version of
// this setting. If the cluster was created without it, the result is 1 replica and the
// version [Absent].
func LoadReplication(ctx context.Context, s Store) (Replication, Version, error) {
	return loadOr(ctx, s, replicationKey, Replication{Replicas: 1})
}

// SaveReplication changes how many replicas each partition should have, if the setting
// still has the version that was read. Errors can be [ErrVersion] and [ErrUnknown].
func SaveReplication(ctx context.Context, s Store, r Replication, version Version) (Version, error) {
	if r.Replicas < 1 || r.Replicas > ReplicasMax {
		return version, fmt.Errorf("%d replicas of each partition, want 1 to %d", r.Replicas, ReplicasMax)
	}
	return save(ctx, s, replicationKey, r, version)
}
