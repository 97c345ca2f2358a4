package metadata

import (
	"context"
	"errors"
	"fmt"
	"slices"
)

// retentionMarker is the name of a key below [StoragesKey] that marks format 2: partitions may be
// trimmed. Its value is the JSON number 2.
//
// The cluster's own entry can't have that number, because clients read it to find the servers, and
// old clients must keep working. But every released server and operator command first reads all
// storages, and stops with an error that shows the key that it can't decode. The name is longer
// than that of any storage. Later formats get other names of such a length.
const retentionMarker = "format-2.this-log-has-a-retention.upgrade-waltz-to-serve-or-operate-it"

// RaiseFormat raises the metadata to format 2, which trimmed partitions need. From then on, servers
// and operator commands of releases without retention refuse to start. Clients are not affected. It
// may be called more than once, and also before the cluster's own entry is written.
//
// A server that is running does not notice. So in a cluster that is served, call it only if
// [ServerEntry.Protocol] is at least 4 for all servers, and check them again afterwards.
func RaiseFormat(ctx context.Context, s Store) error {
	_, err := s.Set(ctx, StorageKey(retentionMarker), []byte("2"), Absent)
	if err != nil && !errors.Is(err, ErrVersion) {
		return fmt.Errorf("raise the format of the metadata: %w", err)
	}
	return nil
}

// FormatRaised reports whether [RaiseFormat] was called.
func FormatRaised(ctx context.Context, s Store) (bool, error) {
	_, _, err := s.Get(ctx, StorageKey(retentionMarker))
	if errors.Is(err, ErrNotFound) {
		return false, nil
	}
	return err == nil, err
}

// StorageNames returns the names of all storages, sorted. Use it instead of listing [StoragesKey],
// which also has the markers of [RaiseFormat] and [SaveSealed]. The error can be [ErrNewerFormat].
func StorageNames(ctx context.Context, s Store) ([]string, error) {
	names, err := s.List(ctx, StoragesKey)
	if err != nil {
		return nil, err
	}
	names = slices.DeleteFunc(names, func(name string) bool { return name == retentionMarker || name == sealMarker })
	for _, name := range names {
		if len(name) > nameMax {
			return nil, fmt.Errorf("%w: %s", ErrNewerFormat, name)
		}
	}
	return names, nil
}
