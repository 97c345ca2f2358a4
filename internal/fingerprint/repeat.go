package fingerprint

import (
	"bytes"
	"slices"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/waltz"
)

// These functions compare a transaction that has [waltz.Transaction.Once] with the one that the log's answer names.

// SameKey reports whether stored has the transaction's idempotency key, and that key is not shared.
func SameKey(tx *waltz.Transaction, stored *waltz.Committed) bool {
	return tx.Key != "" && !tx.SharedKey && tx.Key == stored.Key
}

// SameRequest reports whether stored has the transaction's Request.
func SameRequest(tx *waltz.Transaction, stored *waltz.Committed) bool {
	return tx.Request != "" && stored.Took(waltz.LockName(txn.RequestIDLock).Text(tx.Request))
}

// SameContent reports whether stored has the transaction's kind, key, data and locks. The log does not keep read locks.
func SameContent(tx *waltz.Transaction, stored *waltz.Committed) bool {
	missing := func(l waltz.Lock) bool { return l.Mode.Marks() && !stored.Took(l.LockID) }
	return tx.Header == stored.Header && tx.Key == stored.Key && bytes.Equal(tx.Data, stored.Data) && !slices.ContainsFunc(tx.Locks, missing)
}
