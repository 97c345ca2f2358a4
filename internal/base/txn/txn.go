// Package txn defines the words that all packages of Waltz share: partitions,
// transaction IDs, locks, sessions and request IDs. It imports no other package of
// the project. Applications use these types through package waltz.
package txn

import (
	"encoding/hex"
	"slices"
	"strconv"
	"time"

	"github.com/zeebo/xxh3"
)

// Partition is the number of a partition: an independent, totally ordered log.
// The first partition is 0.
type Partition int32

func (p Partition) String() string { return strconv.FormatInt(int64(p), 10) }

// ID is the ID of a transaction: its position in its partition. IDs start at 0 and
// have no gaps (I2). A high-water mark is the ID of the highest transaction seen,
// or None if there is none.
type ID int64

// None is the high-water mark of an empty log.
const None ID = -1

func (id ID) String() string { return strconv.FormatInt(int64(id), 10) }

// Header is a number that the application gives to each transaction. Consumers use
// it to choose the transactions that they want.
type Header int32

// SessionID is the number of a store session: the time during which one server
// owns one partition. It only grows. A storage refuses all messages from sessions
// below the one that it has promised (I3). The stamp of a record is the session
// that first wrote it.
type SessionID int64

func (s SessionID) String() string { return strconv.FormatInt(int64(s), 10) }

// RequestID identifies one attempt to append a transaction, which commits at most
// once, however often the client sends it (I4). It consists of 128 bits that the
// client draws at random, or derives from a name that its caller gives.
type RequestID [16]byte

func (r RequestID) String() string { return hex.EncodeToString(r[:]) }

// Timestamp is a point in time in microseconds since the Unix epoch, UTC.
type Timestamp int64

// TimestampOf returns t as a timestamp, cut to whole microseconds.
func TimestampOf(t time.Time) Timestamp { return Timestamp(t.UnixMicro()) }

// Time returns the timestamp as a time in UTC.
func (t Timestamp) Time() time.Time { return time.UnixMicro(int64(t)).UTC() }

// LockMode says how a transaction takes a lock (I5).
type LockMode uint8

const (
	// LockRead conflicts if a transaction above the client's high-water mark took
	// the lock for write or append. It does not conflict with other reads.
	LockRead LockMode = 1 + iota
	// LockWrite conflicts like LockRead, and later transactions conflict with it.
	LockWrite
	// LockAppend never conflicts itself, but later transactions conflict with it.
	LockAppend
)

func (m LockMode) String() string {
	switch m {
	case LockRead:
		return "read"
	case LockWrite:
		return "write"
	case LockAppend:
		return "append"
	}
	return "mode(" + strconv.Itoa(int(m)) + ")"
}

// Checks reports whether a transaction that takes a lock in this mode can conflict.
func (m LockMode) Checks() bool { return m == LockRead || m == LockWrite }

// Marks reports whether later transactions can conflict with this mode.
func (m LockMode) Marks() bool { return m == LockWrite || m == LockAppend }

// LockHash is the 64-bit hash of a lock ID. Messages and records contain it instead
// of the lock's name.
type LockHash uint64

// HashLock returns the hash of a lock ID, which is a name and a number: XXH3-64 of
// the name's bytes with the number as the seed. The hash is part of the wire
// protocol.
func HashLock(name string, id uint64) LockHash {
	return LockHash(xxh3.HashStringSeed(name, id))
}

// KeySeed keeps the hashes of business keys apart from those of lock IDs. It is part
// of the wire protocol and of the format on disk.
const KeySeed = 0x77616c747a6b6579

// HashKey returns the hash of a business key: XXH3-64 with a seed of its own. A
// transaction with a key takes the lock with this hash for write.
func HashKey(key []byte) LockHash { return LockHash(xxh3.HashSeed(key, KeySeed)) }

// Lock is the hash of a lock ID and the mode in which a transaction takes it.
type Lock struct {
	Hash LockHash
	Mode LockMode
}

// Contender is a random number that stands for whoever reserves locks. 0 means nobody.
type Contender uint64

// After says that a lock was read on top of a request, which may still be in flight. The lock
// passes only if that request is the last one that took it (I5).
type After struct {
	Lock    LockHash
	Request RequestID
}

// Attempt is a transaction that a client wants to append. It has no ID yet. Its request ID
// identifies it.
type Attempt struct {
	Request   RequestID
	Header    Header
	ClientHWM ID   // high-water mark of the view that it was computed from
	SentHWM   ID   // what the client knew to be committed when it first sent it
	Resend    bool // whether the client has sent it before
	Locks     []Lock
	Key       []byte // business key; may be empty
	Data      []byte

	After          []After // locks for which ClientHWM does not count
	AfterCommitted bool    // the requests of After are committed, at or below SentHWM

	Seen     Point // the history that it was computed from
	Diverged bool  // the server has found that its log lacks a part of Seen
}

// Point names the transactions from 0 to ID in one history of a partition. A log that loses its end
// begins another history. Stamp is that of transaction ID, or of a later one of the same history.
// With the stamp 0, a point fits every history.
type Point struct {
	ID    ID
	Stamp SessionID
}

// PointsMax is how many points a client may compare with the log in one call.
const PointsMax = 32

// Floor returns an ID that the attempt is certainly above, if it is in the log. All
// transactions up to this ID were committed before the client first sent the attempt.
func (a *Attempt) Floor() ID { return max(a.SentHWM, a.ClientHWM) }

// Clone returns a copy that shares no memory with a.
func (a *Attempt) Clone() Attempt {
	c := *a
	c.Locks, c.Key, c.Data = slices.Clone(a.Locks), slices.Clone(a.Key), slices.Clone(a.Data)
	c.After = slices.Clone(a.After)
	return c
}
