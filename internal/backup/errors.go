package backup

import (
	"errors"
	"fmt"

	"github.com/waltz-log/waltz/internal/archive"
	"github.com/waltz-log/waltz/internal/base/txn"
)

// Errors about the destination.
var (
	// ErrNoBackup: the store has no backup.
	ErrNoBackup = errors.New("there is no backup")
	// ErrIncomplete: the backup has no moment at which all partitions are complete.
	ErrIncomplete = errors.New("the backup is not complete up to any time")
	// ErrNewerFormat: a newer version of Waltz has written the backup.
	ErrNewerFormat = errors.New("the backup has a newer format than this version knows")
	// ErrOverwrites: the store can't create an object only if it does not exist.
	ErrOverwrites = errors.New("the store overwrites objects that it is asked to keep")
	// ErrOvertaken: another writer has added to the backup. Open it again.
	ErrOvertaken = errors.New("another process has added to the backup")
	// ErrNoPacks: the call needs a backup with packs.
	ErrNoPacks = errors.New("the backup has no packs")
	// ErrNeedsEarlier: the records are in an earlier backup, which is not open.
	ErrNeedsEarlier = errors.New("the backup depends on an earlier one")
	// ErrEmptyArchive: the store is the archive of a trimmed log, but has no backup.
	ErrEmptyArchive = errors.New("the log's archive is empty")
)

// Errors about the log.
var (
	// ErrOtherLog: the backup is of a log with another cluster key.
	ErrOtherLog = errors.New("the backup is of another log")
	// ErrOtherHistory: the log has the backup's cluster key, but not all of its transactions.
	ErrOtherHistory = errors.New("the backup has another history than the log")
	// ErrOutrun: the log has discarded transactions before they were copied.
	ErrOutrun = errors.New("the log has discarded transactions that the backup lacks")
)

// DamageError names an object that is missing or damaged.
type DamageError struct {
	Store  string // the store, for people
	Object string // the object's name in the store
	Reason string // such as "is missing"
	// Range has the transactions of a pack or of its entry in the catalog. It is nil for other objects.
	Range *Range
}

// Range is a run of transactions.
type Range struct {
	Partition txn.Partition `json:"partition"`
	First     txn.ID        `json:"first"`
	Last      txn.ID        `json:"last"`
}

func (e *DamageError) Error() string {
	return fmt.Sprintf("the backup in %s is damaged: %s %s", e.Store, e.Object, e.Reason)
}

const reasonMissing = "is missing"

func damage(s Store, object, format string, args ...any) *DamageError {
	return &DamageError{Store: s.String(), Object: object, Reason: fmt.Sprintf(format, args...)}
}

func isMissing(err error) bool {
	d, ok := errors.AsType[*DamageError](err)
	return ok && d.Reason == reasonMissing
}

// asDamage returns the damage that err is or wraps, or nil.
func asDamage(err error) *DamageError {
	d, _ := errors.AsType[*DamageError](err)
	return d
}

// fromArchive turns an error of package archive into one of this package. last is where damage
// ends if the catalog has nothing after it.
func fromArchive(err error, last txn.ID) error {
	d, damaged := errors.AsType[*archive.DamageError](err)
	switch {
	case damaged:
		r := &Range{d.Partition, d.First, d.Last}
		if r.Last == txn.None {
			r.Last = max(last, r.First)
		}
		reason := fmt.Sprintf("%s (transactions %d to %d of partition %d)", d.Reason, r.First, r.Last, r.Partition)
		return &DamageError{Store: d.Store, Object: d.Object, Reason: reason, Range: r}
	case errors.Is(err, archive.ErrNewerFormat):
		return fmt.Errorf("%w: %w", ErrNewerFormat, err)
	case errors.Is(err, archive.ErrOtherHistory):
		return fmt.Errorf("%w: %w", ErrOtherHistory, err)
	}
	return err
}
