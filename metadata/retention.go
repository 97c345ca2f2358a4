package metadata

import (
	"context"
	"time"

	"github.com/waltz-log/waltz/internal/base/hole"
	"github.com/waltz-log/waltz/internal/base/txn"
)

// RetentionKey is the key of the [Retention].
const RetentionKey = "retention"

// Retention says how much of a log the storages keep, and where the rest is. The zero value keeps
// everything.
type Retention struct {
	// Bytes limits the size of the whole log on one storage. Each partition has an equal share. 0
	// means no limit.
	Bytes int64 `json:"bytes,omitempty"`
	// Age limits how old the transactions on a storage are. 0 means no limit.
	Age time.Duration `json:"age_ns,omitempty"`
	// Discard says that trimmed transactions are gone. It is set only when a log is created.
	Discard bool `json:"discard,omitempty"`
	// Archive is the address of the backup that has the trimmed transactions. It has no secrets.
	Archive string `json:"archive,omitempty"`
	// Earlier has the archives that hold the part of the log before that of Archive, the oldest first.
	Earlier []EarlierArchive `json:"earlier,omitempty"`
	// First has, for each partition, the first transaction that can be read. It is nil unless an
	// operator has accepted the loss of archived transactions.
	First []txn.ID `json:"first,omitempty"`
	// Holes are further transactions whose loss an operator has accepted. All lie below the local
	// starts. Releases that don't know the field report them as damage.
	Holes hole.List `json:"holes,omitempty"`
	// Revision rises with each change by an operator. Storages keep copies of the retention, and
	// the one with the highest revision is the latest.
	Revision int64 `json:"revision,omitempty"`
}

// EarlierArchive is the archive of an ancestor, or one that the log has had before its present one.
// Nothing is written to it.
type EarlierArchive struct {
	Address    string `json:"address"`
	ClusterKey string `json:"cluster_key"` // of the log that has written it
	// Cuts has, for each partition, the last transaction of the archive that is in this log, or -1.
	Cuts []txn.ID `json:"cuts"`
}

// Limited reports whether the retention has a size or an age.
func (r Retention) Limited() bool { return r.Bytes > 0 || r.Age > 0 }

// FirstOf returns a partition's entry of First, or 0.
func (r Retention) FirstOf(p txn.Partition) txn.ID {
	if int(p) >= len(r.First) {
		return 0
	}
	return r.First[p]
}

// Lost returns all transactions whose loss was accepted: the holes, and those below First.
func (r Retention) Lost() hole.List { return r.Holes.With(hole.Below(r.First)...) }

// Share returns how many bytes each partition keeps, or 0 if the size has no limit.
func (r Retention) Share(partitions int) int64 {
	if r.Bytes == 0 {
		return 0
	}
	return max(1, r.Bytes/int64(partitions))
}

// LoadRetention reads the retention and its version. If the log has none, the result is the zero
// value and the version [Absent].
func LoadRetention(ctx context.Context, s Store) (Retention, Version, error) {
	return loadOr(ctx, s, RetentionKey, Retention{})
}

// SaveRetention changes the retention, if it still has the version that was read. Errors can be
// [ErrVersion] and [ErrUnknown].
func SaveRetention(ctx context.Context, s Store, r Retention, version Version) (Version, error) {
	return save(ctx, s, RetentionKey, r, version)
}
