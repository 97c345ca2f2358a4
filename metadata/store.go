// Package metadata stores what a cluster must remember: its identity, its storages, and the
// replicas and store sessions of each partition. It is written only when one of these changes or
// fails, never for a transaction. Servers and tools use this package. Most programs start with
// package [txcontext], [sinks] or [applier/service].
//
// A [Store] keeps small values under keys such as "partitions/7". Each key has a version
// and is changed by compare-and-set. The types and functions of this package define what
// the values mean. An implementation of Store, such as [metadata/local], need not know
// it. All implementations must pass the tests in [metadata/metadatatest].
//
// [applier/service]: https://pkg.go.dev/github.com/waltz-log/waltz/applier/service
// [sinks]: https://pkg.go.dev/github.com/waltz-log/waltz/sinks
// [txcontext]: https://pkg.go.dev/github.com/waltz-log/waltz/txcontext
package metadata

import (
	"context"
	"errors"
	"fmt"
)

// Version identifies a state of one key. ZooKeeper and local stores count the key's changes, and start
// again if it is deleted and created again. A log in PostgreSQL has random versions.
type Version int64

// Absent is the version of a key that does not exist. Set with this version creates the
// key.
const Absent Version = -1

var (
	// ErrNotFound: the key does not exist.
	ErrNotFound = errors.New("metadata key not found")
	// ErrVersion: somebody else has changed the key since it was read.
	ErrVersion = errors.New("metadata key has another version")
	// ErrUnknown: the change may or may not have been made, because the connection was
	// lost or a disk failed. Read the key again to find out.
	ErrUnknown = errors.New("metadata change has an unknown outcome")
	// ErrNested: a key that has a value can't have other keys below it.
	ErrNested = errors.New("metadata key can't have both a value and keys below it")
	// ErrValue: a value must have 1 to ValueBytesMax bytes.
	ErrValue = errors.New("metadata value has a wrong size")
	// ErrClosed: the store was closed.
	ErrClosed = errors.New("metadata store is closed")
)

// ValueBytesMax is the size of the largest value. It leaves room for the key in a message of
// ZooKeeper, which has 1 MiB at most.
const ValueBytesMax = 1_000_000

// Store is a small, strongly consistent tree of keys and values. A key has either a value or
// keys below it. All methods may be called concurrently. They return when ctx ends, even if
// the store does not answer. The returned slices belong to the caller.
type Store interface {
	// Get returns the value and version of a key, or ErrNotFound if there is none.
	Get(ctx context.Context, key string) ([]byte, Version, error)
	// Set changes a key if it still has the given version, and returns the new version.
	// With the version Absent, it creates the key. When Set returns, the change is
	// durable. Errors can be ErrVersion, ErrNested, ErrValue and ErrUnknown.
	Set(ctx context.Context, key string, value []byte, version Version) (Version, error)
	// Delete removes a key if it still has the given version. Errors can be ErrNotFound,
	// ErrVersion and ErrUnknown.
	Delete(ctx context.Context, key string, version Version) error
	// List returns the names directly below a key, sorted. If the key does not exist,
	// there are none.
	List(ctx context.Context, key string) ([]string, error)
	// Watch returns a channel that receives a signal after the key or a name directly
	// below it has changed. Several changes may give only one signal, but there is always
	// one after the last change. Signals may also come without a change. So read the key
	// again after each signal. The channel is closed when ctx ends or the store is
	// closed.
	Watch(ctx context.Context, key string) (<-chan struct{}, error)
	// Announce is Set for a key that exists only as long as this Store has it announced:
	// until the Store is closed or its process has died. A lost connection does not remove
	// the key. If the key vanishes although the Store lives, it is made again.
	//
	// The key is replaced if it still has the given version, even if another Store has
	// announced it. To find out whether that Store may still live is the caller's task. The
	// channel is closed when another Store has taken the key, or when this Store is closed.
	// If this Store announces the key again, the channel stays the same.
	//
	// Errors can be ErrVersion and ErrUnknown. After ErrUnknown, the key may exist until the
	// Store is closed. Set and Delete are not meant for announced keys.
	Announce(ctx context.Context, key string, value []byte, version Version) (lost <-chan struct{}, err error)
	// Close closes the store and removes the keys that it has announced.
	Close() error
}

// KeyError is an error of a Store, with the operation and the key.
type KeyError struct {
	Op  string
	Key string
	Err error
}

func (e *KeyError) Error() string { return fmt.Sprintf("metadata %s %s: %v", e.Op, e.Key, e.Err) }

// Unwrap returns the cause.
func (e *KeyError) Unwrap() error { return e.Err }

// IsStoreError reports whether an error came from a store. It is false if the value was
// refused before it reached the store.
func IsStoreError(err error) bool {
	_, ok := errors.AsType[*KeyError](err)
	return ok
}
