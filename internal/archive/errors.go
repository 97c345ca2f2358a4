package archive

import (
	"errors"
	"fmt"

	"github.com/waltz-log/waltz/internal/base/txn"
)

var (
	// ErrUnreachable: the store has failed, or is empty like a folder that is not mounted. Nothing
	// is known about the records, and a later call may succeed.
	ErrUnreachable = errors.New("the archive is unreachable")
	// ErrUnreadable: one object of a [Tolerant] store fails, and others work. It continues the object's name.
	ErrUnreadable = errors.New("can't be read")
	// ErrNewerFormat: a newer release has written the archive.
	ErrNewerFormat = errors.New("the archive has a newer format than this release knows")
	// ErrOtherHistory: the catalog has other transactions than those that were to be added.
	ErrOtherHistory = errors.New("the archive has another history of the log")
)

// DamageError names a range of transactions whose pack or entry is damaged or missing.
type DamageError struct {
	Store     string // the store, for people
	Object    string // the object's name in the store
	Reason    string // such as "is missing"
	Partition txn.Partition
	// First and Last are the range. Last is [txn.None] if the catalog has nothing after it.
	First, Last txn.ID
	// Unlisted says that the catalog has no entry for the range. It was lost or never written.
	Unlisted bool
}

func (e *DamageError) Error() string {
	ids := fmt.Sprintf("%d to %d", e.First, e.Last)
	if e.Last == txn.None {
		ids = fmt.Sprintf("from %d on", e.First)
	}
	return fmt.Sprintf("the archive in %s is damaged at transactions %s of partition %d: %s %s",
		e.Store, ids, e.Partition, e.Object, e.Reason)
}

// IsDamage reports whether err is or wraps a [*DamageError].
func IsDamage(err error) bool {
	_, ok := errors.AsType[*DamageError](err)
	return ok
}

const reasonMissing = "is missing"

// unreachable wraps an error of the store.
func (a *Archive) unreachable(verb, name string, err error) error {
	return fmt.Errorf("%w: %s %s in %s: %w", ErrUnreachable, verb, name, a.store, err)
}

// damagedPack returns the error for a pack that is not as its entry says.
func (a *Archive) damagedPack(k Pack, format string, args ...any) *DamageError {
	return &DamageError{
		Store: a.store.String(), Object: a.packName(k), Reason: fmt.Sprintf(format, args...),
		Partition: k.Partition, First: k.First, Last: k.Last,
	}
}

// unlisted returns the error for a gap in the catalog.
func (a *Archive) unlisted(p txn.Partition, first, last txn.ID) *DamageError {
	return &DamageError{
		Store: a.store.String(), Object: a.entryName(p, first), Reason: reasonMissing,
		Partition: p, First: first, Last: last, Unlisted: true,
	}
}
