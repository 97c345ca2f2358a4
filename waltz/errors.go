package waltz

import (
	"errors"
	"fmt"
)

// Errors caused by the caller.
var (
	ErrAddress      = errors.New("address is malformed")
	ErrTooLarge     = errors.New("transaction is too large")
	ErrNotUTF8      = errors.New("a text is not UTF-8") // see JSON
	ErrTooManyLocks = errors.New("transaction has too many locks")
	ErrInvalid      = errors.New("request is malformed")
	ErrNoPartition  = errors.New("partition is out of range")
	ErrOutOfRange   = errors.New("transaction is beyond the log's end")                // Subscribe and Fetch
	ErrDiverged     = errors.New("log has another transaction at the high-water mark") // see SubscribeOptions.Stamp and Transaction.Stamp
	ErrOtherCluster = errors.New("address belongs to another cluster")                 // see Options.ClusterKey
	ErrTLS          = errors.New("no connection")                                      // see Options.TLS
	ErrClosed       = errors.New("client is closed")
)

// ErrInvalidKey is the [ErrInvalid] of an idempotency key that has more than 255 bytes, or is not UTF-8.
var ErrInvalidKey = fmt.Errorf("%w: key", ErrInvalid)

// ErrTrimmed means that a call needs a transaction that the log has discarded (see
// [Retention.Discard]). The message names the first readable transaction, and so does
// [Client.Bounds]. Trying again does not help.
var ErrTrimmed = errors.New("log has discarded the transaction")

// Errors of a log that can't serve at the moment. Append waits until the trouble is
// over or its context ends. So these errors are the cause inside an [UnknownError],
// or inside the errors of Dial, Read and other calls.
var (
	ErrUnavailable = errors.New("log is unavailable")
	ErrStorageFull = errors.New("storages have no space left")
	ErrCorrupt     = errors.New("log is damaged")
)

// LockConflictError means that a transaction was computed from stale state:
// TransactionID took one of its locks after its high-water mark. Nothing was written.
// Compute the transaction again when the view shows TransactionID.
type LockConflictError struct {
	Partition     Partition
	TransactionID ID
}

func (e *LockConflictError) Error() string {
	return fmt.Sprintf("lock conflict in partition %d with transaction %d", e.Partition, e.TransactionID)
}

// StaleError means that a transaction's high-water mark is too old: the server
// remembers locks only for transactions above Floor. Nothing was written. Compute the
// transaction again when the view shows Floor.
type StaleError struct {
	Partition Partition
	Floor     ID
}

func (e *StaleError) Error() string {
	return fmt.Sprintf("high-water mark is stale in partition %d: locks are remembered above transaction %d only", e.Partition, e.Floor)
}

// UnknownError means that the caller's context ended, or the client was closed,
// before the answer to an append came. The transaction may be committed, now or
// later, or never. [Client.Resolve] finds out.
//
// The error wraps the context's error, and the last error of the server or the
// connection, if there was one. It wraps [ErrCorrupt] if the log is damaged where the
// transaction may have been committed, and [ErrTrimmed] if it has discarded that part.
type UnknownError struct {
	Partition Partition
	RequestID RequestID
	Err       error

	attempt *attempt // what Resolve sends again
}

func (e *UnknownError) Error() string {
	return fmt.Sprintf("outcome of append %s in partition %d is unknown: %v", e.RequestID, e.Partition, e.Err)
}

// Unwrap returns the cause.
func (e *UnknownError) Unwrap() error { return e.Err }
