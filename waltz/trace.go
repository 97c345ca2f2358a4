package waltz

import (
	"encoding/binary"
	"math/rand/v2"

	"github.com/zeebo/xxh3"

	"github.com/waltz-log/waltz/internal/base/txn"
)

// TraceContext names the span of a distributed trace that has appended a transaction, with the IDs of W3C Trace
// Context. Services use package applier/tracing, and don't need this type.
type TraceContext struct {
	TraceID [16]byte
	SpanID  [8]byte
}

// A trace context is in the log for ever as five append locks that follow each other, with a random r:
//
//	name         number
//	""           r
//	""           r + bytes 0..8 of the trace ID
//	""           r + bytes 8..16 of the trace ID
//	""           r + the span ID
//	waltz.trace  r + XXH3-64 of these 24 bytes
//
// The number of a lock without a name can be computed from its hash. The last lock tells the five from others. Because
// of r, whoever chooses the IDs can't choose a hash, and so can't make one that of a real lock.
const (
	traceLocks          = 5
	traceLock  LockName = "waltz.trace"
)

// Locks returns five locks that carry the context. Add them to [Transaction.Locks] together, and in their order. They
// conflict with nothing, and readers that don't ask for them notice nothing.
func (t TraceContext) Locks() []Lock {
	var ids [24]byte
	copy(ids[:], t.TraceID[:])
	copy(ids[16:], t.SpanID[:])
	r := rand.Uint64()
	locks := append(make([]Lock, 0, traceLocks), LockID{ID: r}.Append())
	for at := 0; at < len(ids); at += 8 {
		locks = append(locks, LockID{ID: r + binary.LittleEndian.Uint64(ids[at:])}.Append())
	}
	return append(locks, traceLock.ID(r+xxh3.Hash(ids[:])).Append())
}

// TraceContext returns the context that the transaction carries, if it has one. See [TraceContext.Locks].
func (c *Committed) TraceContext() (_ TraceContext, found bool) {
	le := binary.LittleEndian
	for end := len(c.locks); end >= 8*traceLocks; end -= 8 { // they are usually near the end
		five := c.locks[end-8*traceLocks : end]
		var ids [24]byte
		r := numberOf(le.Uint64(five))
		for at := 0; at < len(ids); at += 8 {
			le.PutUint64(ids[at:], numberOf(le.Uint64(five[8+at:]))-r)
		}
		if txn.HashLock(string(traceLock), r+xxh3.Hash(ids[:])) == txn.LockHash(le.Uint64(five[32:])) {
			return TraceContext{[16]byte(ids[:16]), [8]byte(ids[16:])}, true
		}
	}
	return TraceContext{}, false
}

// numberOf returns the number of the lock without a name that has a hash. With an empty input, XXH3 only mixes its seed:
// it flips some bits, and then shifts and multiplies. This undoes these steps, last first.
func numberOf(h uint64) uint64 {
	h ^= h >> 32
	h *= 0xe9e9f4c41d6df849 // the inverse of PRIME64_3
	h ^= h>>29 ^ h>>58
	h *= 0xba79078168d4baf // the inverse of PRIME64_2
	h ^= h >> 33
	return h ^ 0x8726f9105dc21ddc // bytes 56..64 and 64..72 of the secret, combined
}
