package waltz

import (
	"strings"

	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/waltz/internal/monitor"
)

// once returns the sent high-water mark that asks for [Transaction.Once], or false if there is nothing to check.
func (tx *Transaction) once() (ID, bool) {
	if tx.Key != "" && !tx.SharedKey {
		return txn.OnceByKey, tx.Once
	}
	return txn.OnceByRequest, tx.Once && tx.Request != ""
}

// repeatable reports whether another client may have sent the transaction before.
func (tx *Transaction) repeatable() bool {
	_, once := tx.once()
	return once || tx.Request != ""
}

// appendRequestLocks adds the locks by which a server finds a Request. The request ID can't serve, because it includes Unseen.
func appendRequestLocks(locks []txn.Lock, request string) []txn.Lock {
	named := txn.LockHash(LockName(txn.RequestIDLock).Text(request).Hash())
	return append(locks, txn.Lock{Hash: txn.RequestIDMarker, Mode: LockAppend}, txn.Lock{Hash: named, Mode: LockAppend})
}

// awaitUpgrade turns the answer of a server that does not know [Transaction.Once] into a refusal for now. That server
// calls the sent high-water mark invalid, which says nothing about an earlier sending to another one (I8).
func awaitUpgrade(o monitor.Outcome) monitor.Outcome {
	if o.Reason != monitor.Invalid || !strings.HasSuffix(o.Message, " is below -1") {
		return o
	}
	return monitor.Outcome{
		Reason:  monitor.NotOpen,
		Message: "the partition's server runs Waltz 0.9.0, which can't tell whether an idempotency key or request ID was used: upgrade it",
	}
}
