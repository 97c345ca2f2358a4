package waltz

import (
	"fmt"

	"github.com/waltz-log/waltz/internal/base/txn"
)

// Hash returns the number that stands for the lock in the log.
func (id LockID) Hash() uint64 { return uint64(txn.HashLock(string(id.Name), id.ID)) }

// Read returns the lock for [Transaction.Locks], taken for read. See [LockRead].
func (id LockID) Read() Lock { return Lock{LockID: id, Mode: LockRead} }

// Write returns the lock for [Transaction.Locks], taken for write. See [LockWrite].
func (id LockID) Write() Lock { return Lock{LockID: id, Mode: LockWrite} }

// Append returns the lock for [Transaction.Locks], taken for append. See
// [LockAppend].
func (id LockID) Append() Lock { return Lock{LockID: id, Mode: LockAppend} }

// hashLocks appends the locks to dst, in the form in which they are sent.
func hashLocks(dst []txn.Lock, locks []Lock) ([]txn.Lock, error) {
	for _, l := range locks {
		if l.Mode < LockRead || l.Mode > LockAppend {
			return nil, fmt.Errorf("%w: lock %s/%d has no mode", ErrInvalid, l.Name, l.ID)
		}
		dst = append(dst, txn.Lock{Hash: txn.HashLock(string(l.Name), l.ID), Mode: l.Mode})
	}
	return dst, nil
}
