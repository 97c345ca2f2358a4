// Package importindex summarizes the imports of a partition, so that an import finds its progress
// without reading the whole log.
//
// The index is a function of the transactions alone: an import registers nothing. So it also has the imports
// of earlier releases, anybody may extend it, and losing it costs only time. Servers extend it before they
// trim, and imports at their start. It is stored as JSON in the log's metadata.
//
// The log has only the hashes of locks. So each transaction counts as a row if it has three locks, besides
// those of its key and of bookkeeping. Package cmd/waltz/internal/importer describes these locks. A record
// has write locks before append locks, so their order is: number, import, content, bookkeeping, key.
package importindex

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"

	"github.com/waltz-log/waltz/internal/base/txn"
)

const (
	// importsMax is the number of imports at which an index evicts half of them.
	importsMax = 256
	// These define the stored Bloom filter.
	filterBytes, filterProbes = 16 << 10, 4
)

// Index summarizes the transactions before Next. The zero value is that of an empty partition.
type Index struct {
	Next  txn.ID        `json:"next"`
	Stamp txn.SessionID `json:"stamp"` // of the transaction before Next
	// Complete is the transaction from which none was skipped.
	Complete txn.ID            `json:"complete,omitempty"`
	Imports  map[uint64]Import `json:"imports,omitempty"` // by the hash of the lock that all their rows take
	Evicted  []byte            `json:"evicted,omitempty"` // a Bloom filter of former keys of Imports
}

// Import summarizes the rows of one import.
type Import struct {
	Rows   int64  `json:"rows"`
	Sum    uint64 `json:"sum"` // of all [Row.Number]; it shows which rows these are
	First  Row    `json:"first"`
	Last   Row    `json:"last"`
	Marked bool   `json:"marked,omitempty"` // it has the bookkeeping lock, so no application has written it
}

// Row is a transaction, with the hashes of the locks of its number and of its content.
type Row struct {
	ID     txn.ID `json:"id"`
	Number uint64 `json:"number"`
	Chain  uint64 `json:"chain"`
}

// Decode reads an index. The result is empty if data is not one.
func Decode(data []byte) *Index {
	var x Index
	if json.Unmarshal(data, &x) != nil || x.Next < 0 || len(x.Imports) > importsMax || x.Evicted != nil && len(x.Evicted) != filterBytes {
		return &Index{}
	}
	return &x
}

// Encode returns the stored form, which has less than 100 KB.
func (x *Index) Encode() []byte {
	data, _ := json.Marshal(x) // its types can't fail
	return data
}

// Supersedes reports whether x should be stored instead of another index of the same history.
func (x *Index) Supersedes(other *Index) bool {
	return cmp.Or(cmp.Compare(x.Next, other.Next), cmp.Compare(other.Complete, x.Complete)) > 0
}

// Add adds a transaction at or after Next.
func (x *Index) Add(id txn.ID, stamp txn.SessionID, hasKey bool, locks []uint64) {
	if id > x.Next {
		x.Complete = id
	}
	x.Next = id + 1
	x.Stamp = stamp
	n := len(locks)
	if hasKey { // its lock is the last one
		n--
	}
	marked := n == 4 && locks[3] == uint64(txn.HashLock(txn.BookkeepingLock, 0))
	if n != 3 && !marked {
		return
	}
	if x.Imports == nil {
		x.Imports = map[uint64]Import{}
	}
	im := x.Imports[locks[1]]
	im.Last = Row{ID: id, Number: locks[0], Chain: locks[2]}
	if im.Rows == 0 {
		im.First = im.Last
	}
	im.Rows++
	im.Sum += im.Last.Number
	im.Marked = im.Marked || marked
	x.Imports[locks[1]] = im
	if len(x.Imports) >= importsMax {
		x.evict()
	}
}

// evict moves half of the imports into the filter: first those that are not marked, and then the oldest.
func (x *Index) evict() {
	if x.Evicted == nil {
		x.Evicted = make([]byte, filterBytes)
	}
	byRank := map[txn.ID]uint64{}
	for key, im := range x.Imports {
		if im.Marked {
			im.Last.ID += x.Next
		}
		byRank[im.Last.ID] = key
	}
	for _, rank := range slices.Sorted(maps.Keys(byRank))[:len(byRank)/2] {
		delete(x.Imports, byRank[rank])
		for _, bit := range bitsOf(byRank[rank]) {
			x.Evicted[bit/8] |= 1 << (bit % 8)
		}
	}
}

// Whole reports whether the index has surely skipped and evicted no row of an import.
func (x *Index) Whole(key uint64) bool {
	bits := bitsOf(key)
	unset := func(bit uint64) bool { return x.Evicted == nil || x.Evicted[bit/8]&(1<<(bit%8)) == 0 }
	return x.Complete == 0 && slices.ContainsFunc(bits[:], unset)
}

func bitsOf(key uint64) (bits [filterProbes]uint64) {
	for i := range bits {
		bits[i] = (key + uint64(i)*(key>>32)) % (8 * filterBytes)
	}
	return bits
}
