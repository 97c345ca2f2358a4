// Package damage has the errors for records that can't be read any more, and for syncs
// that have failed.
package damage

import (
	"errors"
	"fmt"
	"math"
	"syscall"

	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
)

// Unknown is the Last of a range with an unknown end.
const Unknown txn.ID = math.MaxInt64

// Error says which records of a partition can't be read, and where they are. The storage
// never cuts such records and never returns them. Other replicas usually have them.
type Error struct {
	Partition   txn.Partition
	First, Last txn.ID // Last may be Unknown; if it is below First, no record was lost
	File        string
	Offset      int64
	Reason      string
}

func (e *Error) Error() string {
	where := fmt.Sprintf("%s at %d: %s", e.File, e.Offset, e.Reason)
	switch {
	case e.Last < e.First:
		return "damage that lost no transaction: " + where
	case e.Last == Unknown:
		return fmt.Sprintf("partition %d is damaged from transaction %d on: %s", e.Partition, e.First, where)
	}
	return fmt.Sprintf("partition %d is damaged from transaction %d to %d: %s", e.Partition, e.First, e.Last, where)
}

// Unwrap returns a *record.CorruptError, so that record.IsCorrupt is true for e. Callers
// outside the storage only need to know that a second attempt is useless.
func (e *Error) Unwrap() error {
	return &record.CorruptError{Offset: e.Offset, Reason: e.Reason}
}

// Is reports whether err is or wraps an *Error.
func Is(err error) bool {
	var d *Error
	return errors.As(err, &d)
}

// SyncError says that a sync has failed. Nobody knows then what is on the disk. A second
// sync can succeed without writing anything, so the sync must never be repeated. This is
// also true if the cause is a full disk.
type SyncError struct{ Err error }

func (e *SyncError) Error() string {
	return fmt.Sprintf("sync failed, the disk's state is unknown: %v", e.Err)
}

// Unwrap returns the cause.
func (e *SyncError) Unwrap() error { return e.Err }

// SyncFailed converts the error of FS.SyncDir to a *SyncError. If there are too many open
// files, it returns err as it is, because then the folder was not even opened.
func SyncFailed(err error) error {
	if errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE) {
		return err
	}
	return &SyncError{Err: err}
}
