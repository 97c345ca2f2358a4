package metadata

import (
	"errors"
	"fmt"
	"strings"

	"github.com/waltz-log/waltz/internal/base/txn"
)

// ErrKey: a key must be one or more names with slashes between them. A name has letters,
// digits, '-', '_' and '.', and must not be "." or "..".
var ErrKey = errors.New("metadata key is malformed")

// The keys of a cluster.
const (
	clusterKey     = "cluster"
	partitionsKey  = "partitions"
	replicationKey = "replication"
	kindsKey       = "kinds"
	ancestorsKey   = "ancestors"
	// RestoreKey exists while a backup is being restored. The cluster's own entry comes last.
	RestoreKey = "restore"
	// StoragesKey is the parent of the storages' keys.
	StoragesKey = "storages"
	// ServersKey is the parent of the servers' keys.
	ServersKey = "servers"
)

// StorageKey returns the key of a storage.
func StorageKey(name string) string { return StoragesKey + "/" + name }

// ServerKey returns the key of a running server.
func ServerKey(name string) string { return ServersKey + "/" + name }

// PartitionKey returns the key of a partition's state.
func PartitionKey(p txn.Partition) string { return partitionsKey + "/" + p.String() }

// CheckKey returns an [ErrKey] if a key is malformed. Every implementation of [Store]
// must call it.
func CheckKey(key string) error {
	for name := range strings.SplitSeq(key, "/") {
		if name == "." || name == ".." || !plain(name) {
			return fmt.Errorf("%w: %q", ErrKey, key)
		}
	}
	return nil
}

// plain reports whether a name has at least one character, and only letters, digits, '-',
// '_' and '.'.
func plain(name string) bool {
	return name != "" && !strings.ContainsFunc(name, func(r rune) bool {
		return (r < 'a' || r > 'z') && (r < 'A' || r > 'Z') && (r < '0' || r > '9') && !strings.ContainsRune("-_.", r)
	})
}

// CheckValue returns an [ErrValue] if a value is empty or too large. Every implementation of
// [Store] must call it before it changes anything.
func CheckValue(value []byte) error {
	if len(value) < 1 || len(value) > ValueBytesMax {
		return fmt.Errorf("%w: it has %d bytes, want 1 to %d", ErrValue, len(value), ValueBytesMax)
	}
	return nil
}
