package embedded

import (
	"fmt"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/base/vfs"
	"github.com/waltz-log/waltz/internal/core/session"
)

// LockedError means that the folder is in use, by another process or by another
// [Open] in this one.
type LockedError struct {
	Dir string
	Err error
}

func (e *LockedError) Error() string {
	return fmt.Sprintf("folder %s is in use by %s: connect to it over waltz://, or stop it first; \"waltz dev\" serves a folder to several processes", e.Dir, vfs.Holder(e.Err))
}

// Unwrap returns the cause.
func (e *LockedError) Unwrap() error { return e.Err }

// PartitionsError means that the log has another number of partitions than
// Options.Partitions. The number never changes.
type PartitionsError struct {
	Dir         string
	Have, Asked int
}

func (e *PartitionsError) Error() string {
	return fmt.Sprintf("log in %s has %d partitions, not %d: the number can't be changed; leave it out, or use another folder", e.Dir, e.Have, e.Asked)
}

// NoLogError means that there is no log in the folder.
type NoLogError struct{ Dir string }

func (e *NoLogError) Error() string {
	return fmt.Sprintf("there is no log in %s: waltz dev --dir %[1]s makes one", e.Dir)
}

// NoMetadataError means that the folder has a storage, but its metadata is missing.
// Open has changed nothing.
type NoMetadataError struct{ Dir string }

func (e *NoMetadataError) Error() string {
	return fmt.Sprintf("folder %[1]s has a storage, but %[1]s/%[2]s is missing: restore %[1]s/%[2]s from a backup, even from an old one", e.Dir, metadataDir)
}

// LogExistsError means that a new log was to be created, but the folder has one
// already.
type LogExistsError struct{ Dir string }

func (e *LogExistsError) Error() string { return fmt.Sprintf("there is a log in %s already", e.Dir) }

// LostError means that files of a partition were removed or replaced by older ones.
// Acknowledged transactions may be lost, so Open serves nothing. See
// [Options.AcceptLoss].
type LostError struct {
	Dir       string
	Partition txn.Partition
}

func (e *LostError) Error() string {
	return fmt.Sprintf("files of partition %d were removed or rolled back: keep a copy of the folder, and restore the whole folder, "+
		"metadata and storage together, from one backup, which lacks all later transactions; "+
		"or go on with what is there: waltz dev --dir %s --accept-data-loss", e.Partition, e.Dir)
}

// Unwrap returns the error that the packages below use for this case.
func (e *LostError) Unwrap() error { return session.ErrWiped }
