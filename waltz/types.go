package waltz

import (
	"encoding/binary"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
)

// Partition is the number of a partition, from 0. A partition is an independent,
// totally ordered log.
type Partition = txn.Partition

// ID is the position of a transaction in its partition: 0, 1, 2, … without gaps. A
// high-water mark is the highest ID that somebody has seen, or [None].
type ID = txn.ID

// Stamp is the number of the store session in which a transaction was first written.
// If a log loses its end for good, it gives those IDs to other transactions. An ID
// and a stamp together never mean two different transactions.
type Stamp = txn.SessionID

// None is the high-water mark before the first transaction.
const None = txn.None

// Header is a number that the application gives to each transaction, so that
// consumers can choose what they want.
type Header = txn.Header

// RequestID identifies one attempt to append. See [UnknownError].
type RequestID = txn.RequestID

// LockMode is the way in which a transaction takes a lock: for read, for write or for
// append.
type LockMode = txn.LockMode

// The lock modes:
//
//   - LockRead conflicts if another transaction took the lock for write or append
//     after this transaction's high-water mark.
//   - LockWrite conflicts in the same cases. It also makes other transactions
//     conflict.
//   - LockAppend never conflicts itself, but it makes other transactions conflict, as
//     LockWrite does.
const (
	LockRead   = txn.LockRead
	LockWrite  = txn.LockWrite
	LockAppend = txn.LockAppend
)

// LockName is the first half of a lock ID. Declare one for each kind of thing that
// you lock:
//
//	const Account waltz.LockName = "account"
type LockName string

// ID returns the lock ID of one thing of this kind. For example, Account.ID(42) is
// the lock ID of account 42.
func (n LockName) ID(id uint64) LockID { return LockID{Name: n, ID: id} }

// Int returns the lock ID of one thing of this kind that has a number. Account.Int(42) and
// Account.ID(42) are the same.
func (n LockName) Int(id int64) LockID { return LockID{Name: n, ID: uint64(id)} }

// Text returns the lock ID of one thing of this kind that has a text as its name, such as
// Customer.Text("ada@example.com"). The number is the XXH3-64 hash of the text, in all services and
// forever. If two texts have the same hash, which is very rare, their transactions can conflict
// without need.
func (n LockName) Text(id string) LockID { return LockID{Name: n, ID: xxh3.HashString(id)} }

// LockID identifies a lock within a partition. The same lock ID in another partition
// is another lock.
type LockID struct {
	Name LockName
	ID   uint64
}

// Lock is a lock ID and the mode in which a transaction takes it.
type Lock struct {
	LockID
	Mode LockMode
}

// Transaction is what an application appends.
type Transaction struct {
	Header Header
	Data   []byte // must not change until Append returns
	Locks  []Lock
	// Key is an idempotency key of at most 255 bytes of UTF-8, or "". It is stored with the
	// transaction, and works as a write lock too. So if two transactions have the
	// same key, and both were computed from views that don't show it, only one of
	// them commits. Package txcontext makes sure that a key commits only once, for
	// ever.
	Key string
	// Unseen is the first transaction that the decision did not know. That is the high-water mark
	// of its view plus 1. The transaction is refused if one from Unseen on took one of its read or
	// write locks, or has its key. Default 0: the decision knew no transaction.
	Unseen ID
	// Stamp is the stamp of the transaction before Unseen, or of a later one of the same history. If
	// the log has lost what the decision knew, the append fails with [ErrDiverged]. Leave it 0 if
	// the decision knew no transaction.
	//
	// Default 0: the client takes the stamp from what it has seen itself. It can't judge a state that
	// was lost before Dial. After a [Loss], it accepts a mark in the lost range only if that is the highest
	// ID that it has seen since. So store the stamp with each high-water mark, and pass both.
	Stamp Stamp
	// Newest is for a decision that has read several states of one history. Unseen follows the oldest.
	// Newest is the high-water mark of the newest, and Stamp belongs to it. Default: the one before Unseen.
	Newest ID
	// Request, if it is not "", makes the append safe to repeat, also by another client or after a
	// restart. Of all appends to a partition with the same Request and the same Unseen, at most one
	// commits, and the others return its ID. Their content is not compared. If the server no longer
	// remembers Unseen, it first searches the log from there, so use a recent one.
	Request string
	// Once makes Key and Request each commit at most once in the partition for 24 hours or more, whatever Unseen
	// is, and without a search of the log. A repeat gets the ID of the first transaction, or a [*LockConflictError]
	// that names it. Their content is not compared. A Request then takes two locks.
	Once bool
	// SharedKey exempts Key from Once, for a key that several transactions have on purpose.
	SharedKey bool
	// Contender, if it is not 0, makes the transaction wait for the reservations of other contenders.
	// Later transactions may then overtake it. See [Client.Reserve].
	Contender Contender
}

// Committed is a transaction that was read from the log. The reader owns Data and
// Key.
type Committed struct {
	Partition Partition
	ID        ID
	Stamp     Stamp
	Header    Header
	Time      time.Time // when the server gave it its ID, in UTC; does not decrease within a partition
	Key       string
	Data      []byte
	DataLen   int  // length of the data in the log, even if Data was left out
	Skipped   bool // Data was left out, because the subscriber did not ask for it; the locks were not
	locks     record.Locks
	request   RequestID
}

// RequestID returns the ID of the append that has committed the transaction, as [UnknownError] has it. It is zero
// for a transaction that does not come from the log.
func (c *Committed) RequestID() RequestID { return c.request }

// Took reports whether the transaction has taken a lock for write or append. The log does not
// remember who took a lock for read. A transaction that does not come from the log has taken none.
func (c *Committed) Took(id LockID) bool { return c.locks.Has(txn.HashLock(string(id.Name), id.ID)) }

// LockHashes returns the hashes of all locks for which [Committed.Took] is true. The log has no names of
// locks: see [LockID.Hash]. The caller owns the result.
func (c *Committed) LockHashes() []uint64 {
	all := make([]uint64, 0, len(c.locks)/8)
	for rest := c.locks; len(rest) >= 8; rest = rest[8:] {
		all = append(all, binary.LittleEndian.Uint64(rest))
	}
	return all
}
