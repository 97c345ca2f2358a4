package archive

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"sort"

	"github.com/zeebo/xxh3"

	"github.com/waltz-log/waltz/internal/base/record"
	"github.com/waltz-log/waltz/internal/base/txn"
	"github.com/waltz-log/waltz/internal/core/session"
)

// PackBytes is the usual size of a pack's records. Packs may be smaller, or larger by a record.
const PackBytes = 64 << 20

// The package's comment has the layout.
const (
	packHeader     = "WALTZPAK\x01\x00\x00\x00"
	packHeaderSize = int64(len(packHeader))
	packFooterSize = 4
	blockBytes     = 64 << 10
	blockEntrySize = 32
)

// Pack describes the records of a pack.
type Pack struct {
	Partition           txn.Partition
	First, Last         txn.ID
	LastStamp           txn.SessionID
	FirstTime, LastTime txn.Timestamp
	Bytes               int64    // of all records
	Sum                 [16]byte // XXH3-128 of all records, as in a storage node's digest

	blocks   int64
	indexSum uint64
}

// block is a run of records in a pack.
type block struct {
	first, last txn.ID
	offset, end int64 // in the pack
	lastTime    txn.Timestamp
	sum         uint64
}

// index has the blocks of a pack, in order.
type index []block

// of returns the number of the block that has an ID of the pack.
func (x index) of(id txn.ID) int {
	return sort.Search(len(x), func(i int) bool { return x[i].last >= id })
}

// within returns as many of the first blocks as fit into size bytes, and at least one.
func (x index) within(size int64) index {
	n := sort.Search(len(x), func(i int) bool { return x[i].end-x[0].offset > size })
	return x[:max(n, 1)]
}

// decodeIndex verifies the index and the footer of a pack. Its errors continue after the pack's name.
func decodeIndex(k Pack, b []byte) (index, error) {
	le := binary.LittleEndian
	footer := len(b) - packFooterSize
	if xxh3.Hash(b[:footer]) != k.indexSum || int64(le.Uint32(b[footer:])) != k.blocks {
		return nil, errors.New("has an index with a wrong checksum")
	}
	x := make(index, k.blocks)
	last := k.Last
	end := packHeaderSize + k.Bytes
	for i := len(x) - 1; i >= 0; i-- {
		e := b[i*blockEntrySize:]
		first := txn.ID(le.Uint64(e))
		size := int64(le.Uint64(e[8:]))
		if first < k.First || first > last || size <= 0 || size > end-packHeaderSize {
			return nil, errors.New("has a malformed index")
		}
		x[i] = block{first, last, end - size, end, txn.Timestamp(le.Uint64(e[16:])), le.Uint64(e[24:])}
		last = first - 1
		end -= size
	}
	if last != k.First-1 || end != packHeaderSize {
		return nil, errors.New("has a malformed index")
	}
	return x, nil
}

// check verifies the bytes of a block, and each of its records.
func (b block) check(p txn.Partition, f record.Frame) error {
	span, err := f.Check()
	if err != nil || xxh3.Hash(f) != b.sum {
		return fmt.Errorf("has a wrong checksum within transactions %d to %d", b.first, b.last)
	}
	if span.Partition != p || span.First != b.first || span.Last != b.last {
		return fmt.Errorf("has other records in place of transactions %d to %d", b.first, b.last)
	}
	return nil
}

// Builder collects the records of one pack in memory. The zero value is empty.
type Builder struct {
	pack   Pack
	stamps session.Map // of the pack only
	buf    []byte      // the header and the records
}

// Add adds a copy of a frame, which must continue the records before it. After an error, the
// builder is unchanged.
func (b *Builder) Add(f record.Frame) error {
	span, err := f.Check()
	switch k := &b.pack; {
	case err != nil:
		return fmt.Errorf("add to a pack: %w", err)
	case span.LeftOut > 0:
		return fmt.Errorf("add to a pack: records of partition %d are without their data", span.Partition)
	case k.Bytes == 0:
		first, _, _ := record.Decode(f) // it was checked
		*k = Pack{Partition: span.Partition, First: span.First, FirstTime: first.Time}
		b.buf = append(b.buf[:0], packHeader...)
	case span.Partition != k.Partition || span.First != k.Last+1 || f.TrustedStamp() < k.LastStamp:
		return fmt.Errorf("add to a pack: transaction %d of partition %d with stamp %d can't follow %d of partition %d with stamp %d",
			span.First, span.Partition, f.TrustedStamp(), k.Last, k.Partition, k.LastStamp)
	}
	b.pack.Last = span.Last
	b.pack.LastStamp = span.LastStamp
	b.pack.LastTime = span.LastTime
	b.pack.Bytes += int64(len(f))
	b.stamps = b.stamps.ExtendFrame(f)
	b.buf = append(b.buf, f...)
	return nil
}

// Grow makes room for a pack whose records have so many bytes.
func (b *Builder) Grow(bytes int64) {
	size := packHeaderSize + bytes + (bytes/blockBytes+1)*blockEntrySize + packFooterSize
	b.buf = slices.Grow(b.buf, max(0, int(size)-len(b.buf)))
}

// Bytes returns the size of the records.
func (b *Builder) Bytes() int64 { return b.pack.Bytes }

// finish returns the pack's entry and its bytes, which are valid until the builder changes.
func (b *Builder) finish() (entry, []byte) {
	le := binary.LittleEndian
	records := record.Frame(b.buf[packHeaderSize:])
	var tail []byte
	for rest := records; len(rest) > 0; {
		var size, last int
		for size < len(rest) && size < blockBytes {
			last = size
			size += rest[size:].TrustedLen()
		}
		r, _, _ := record.Decode(rest[last:]) // Add has checked it
		tail = le.AppendUint64(tail, uint64(rest.TrustedID()))
		tail = le.AppendUint64(tail, uint64(size))
		tail = le.AppendUint64(tail, uint64(r.Time))
		tail = le.AppendUint64(tail, xxh3.Hash(rest[:size]))
		rest = rest[size:]
	}
	k := b.pack
	k.Sum = xxh3.Hash128(records).Bytes()
	k.blocks = int64(len(tail) / blockEntrySize)
	k.indexSum = xxh3.Hash(tail)
	tail = le.AppendUint32(tail, uint32(k.blocks))
	return entry{k, b.stamps.Clone()}, append(b.buf, tail...)
}

// describePack returns the entry for the bytes of a pack, and false if its records are damaged.
func describePack(data []byte) (entry, bool) {
	end := int64(len(data)) - packFooterSize
	if end < packHeaderSize {
		return entry{}, false
	}
	end -= blockEntrySize * int64(binary.LittleEndian.Uint32(data[end:]))
	var b Builder
	if end < packHeaderSize || b.Add(data[packHeaderSize:end]) != nil {
		return entry{}, false
	}
	e, _ := b.finish()
	return e, true
}
