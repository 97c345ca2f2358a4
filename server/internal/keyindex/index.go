// Package keyindex finds a partition's recent transactions by their idempotency keys and named requests.
// It keeps the hashes of those locks in one map for each hour, so that they expire together.
package keyindex

import (
	"bytes"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/zeebo/xxh3"
	"golang.org/x/sync/semaphore"

	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
)

// Window is how long a transaction stays in the index. Users are promised 24 hours, and the rest is for wrong clocks.
const Window = 25 * time.Hour

// EntryBytes is the memory of one entry in a map that has just grown.
const EntryBytes = 40

// hour is the number of an hour since 1970.
type hour int64

func hourOf(t txn.Timestamp) hour { return hour(int64(t) / time.Hour.Microseconds()) }

// expiry returns when the last transaction of the hour leaves the window.
func (h hour) expiry() time.Time { return time.Unix(0, 0).Add(time.Duration(h+1)*time.Hour + Window) }

// Index is safe for concurrent use.
type Index struct {
	room *semaphore.Weighted

	mu         sync.Mutex
	hours      map[hour]map[txn.LockHash]txn.ID
	completeAt time.Time
}

// New returns an empty index. It takes its bytes from room, which the partitions of a server share (I9).
func New(room *semaphore.Weighted) *Index {
	return &Index{room: room, hours: map[hour]map[txn.LockHash]txn.ID{}}
}

// Add adds committed transactions. Frames may come in any order.
func (x *Index) Add(frame record.Frame) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for r := range frame.Trusted() {
		if len(r.Key) > 0 && !isOfService(&r) && !r.Locks().Has(ofContext) {
			x.add(txn.HashKey(r.Key), &r)
		}
		for i := 1; i < r.LockCount(); i++ {
			if r.Lock(i-1) == txn.RequestIDMarker {
				x.add(r.Lock(i), &r)
			}
		}
	}
}

// ofContext marks a key that a transaction context has made. As with a service, its view checks that key.
var ofContext = txn.HashLock(txn.FingerprintLock, 0)

// isOfService reports whether a declared service has made a transaction's key, which then begins with its name.
// The service checks those keys itself, and a busy one would fill the index.
func isOfService(r *record.Record) bool {
	name, _, found := bytes.Cut(r.Key, []byte(" "))
	return found && r.Locks().Has(txn.HashLock(txn.ServiceLock, xxh3.Hash(name)))
}

func (x *Index) add(lock txn.LockHash, r *record.Record) {
	h := hourOf(r.Time)
	if id, known := x.hours[h][lock]; known {
		x.hours[h][lock] = max(id, r.ID)
		return
	}

	for !x.room.TryAcquire(EntryBytes) {
		oldest := slices.Min(slices.AppendSeq([]hour{h}, maps.Keys(x.hours)))
		if oldest.expiry().After(x.completeAt) {
			x.completeAt = oldest.expiry()
		}
		if oldest == h {
			return
		}
		x.drop(oldest)
	}

	if x.hours[h] == nil {
		x.hours[h] = map[txn.LockHash]txn.ID{}
	}
	x.hours[h][lock] = r.ID
}

func (x *Index) drop(h hour) {
	x.room.Release(int64(len(x.hours[h])) * EntryBytes)
	delete(x.hours, h)
}

// Find returns the last transaction that took a lock, or None.
func (x *Index) Find(lock txn.LockHash) txn.ID {
	x.mu.Lock()
	defer x.mu.Unlock()
	last := txn.None
	for _, entries := range x.hours {
		if id, found := entries[lock]; found {
			last = max(last, id)
		}
	}
	return last
}

// CompleteAt returns when all entries have expired for which there was no room. Until then, None from Find proves nothing.
func (x *Index) CompleteAt() time.Time {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.completeAt
}

// Expire forgets the hours that have left the window.
func (x *Index) Expire(now time.Time) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for h := range x.hours {
		if h.expiry().Before(now) {
			x.drop(h)
		}
	}
}

// Close returns all room. The index must not be used any more.
func (x *Index) Close() {
	x.mu.Lock()
	defer x.mu.Unlock()
	for h := range x.hours {
		x.drop(h)
	}
}
