package storage

import (
	"errors"
	"fmt"

	"github.com/waltz-log/waltz/internal/base/vfs"
	"github.com/waltz-log/waltz/internal/core/session"
	"github.com/waltz-log/waltz/storage/internal/damage"
	"github.com/waltz-log/waltz/storage/internal/header"
	"github.com/waltz-log/waltz/storage/internal/journal"
)

// Errors of Open.
var (
	// ErrLocked: the folder is in use.
	ErrLocked = vfs.ErrLocked
	// ErrOtherCluster: the folder holds data of another cluster.
	ErrOtherCluster = header.ErrOtherCluster
	// ErrNewerFormat: the folder was written by a newer Waltz.
	ErrNewerFormat = header.ErrNewerFormat
	// ErrHeaderDamaged: a header that the storage needs is damaged.
	ErrHeaderDamaged = header.ErrDamaged
)

// lockedError is the form of ErrLocked that names the folder.
type lockedError struct{ dir, holder string }

func (e *lockedError) Error() string {
	return fmt.Sprintf("storage folder %s is in use by %s", e.dir, e.holder)
}

// Unwrap returns ErrLocked.
func (e *lockedError) Unwrap() error { return ErrLocked }

// Errors of an open storage.
var (
	// ErrClosed: Close was called.
	ErrClosed = errors.New("storage is closed")
	// ErrFailed: the storage has stopped for good. After a failure of the disk, it does not
	// know any more what is on the disk. Start the process again.
	ErrFailed = errors.New("storage has failed")
	// ErrFull: the disk is full. Nothing was changed. Writing continues by itself when
	// there is room again.
	ErrFull = session.ErrFull
	// ErrNoReplica: the storage has no replica of the partition.
	ErrNoReplica = session.ErrNoReplica
	// ErrWithoutData: some records of the frame come without their data, as in the feed
	// of a subscriber. Such records can't be stored. Nothing was changed.
	ErrWithoutData = errors.New("records without their data can't be stored")
	// ErrOutOfRange: the replica does not have the record, or does not have it yet.
	ErrOutOfRange = errors.New("record is not in the log")
	// ErrTrimmed: the record lies below the local start of the replica. See [Storage.Trim].
	ErrTrimmed = session.ErrTrimmed
)

// DamagedError says which records of a partition can't be read, and in which file they
// are. The storage refuses to read them. If the journal itself has lost a part of a
// replica, the storage also refuses all messages to that replica.
//
// Its fields are Partition, First, Last, File, Offset and Reason. If no record was lost, Last
// is below First. If nobody knows where the damage ends, Last is [math.MaxInt64].
type DamagedError = damage.Error

// FullError wraps [ErrFull] and the error of the file system. Too many open files count as
// a full disk, too. In both cases nothing was changed, and the storage tries again.
type FullError struct{ Err error }

func (e *FullError) Error() string {
	if journal.IsOpenFiles(e.Err) {
		return fmt.Sprintf("too many open files: raise the limit of the process, writing will resume by itself: %v", e.Err)
	}
	return fmt.Sprintf("%v: make room, writing will resume by itself: %v", ErrFull, e.Err)
}

// Unwrap makes errors.Is find ErrFull and the cause.
func (e *FullError) Unwrap() []error { return []error{ErrFull, e.Err} }

// Errors of calls that repair, reset or remove a replica.
var (
	// ErrOutOfService: the replica was taken out of service with SetAvailable.
	ErrOutOfService = errors.New("replica is out of service")
	// ErrNeedsReset: the journal has lost a part of the replica, so a promise may be lost.
	// The replica can't be repaired, only reset.
	ErrNeedsReset = errors.New("the journal has lost a part of this replica: reset the replica, then the server copies its records from the others")
	// ErrNotCommitted: nobody knows yet whether the records are committed, so another
	// replica may have different ones. Nothing was changed. Try again later.
	ErrNotCommitted = errors.New("damaged records are not known to be committed")
	// ErrOtherRecords: the source has different records from those that were damaged.
	ErrOtherRecords = errors.New("the other replica has different records")
	// ErrOtherIncarnation: the replica was replaced since the caller learned its
	// incarnation.
	ErrOtherIncarnation = errors.New("replica has another incarnation")
)
