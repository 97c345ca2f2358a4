// Package probe implements a hash index without pointers. It maps the hash of a key to
// the key's position in the caller's ring or array.
//
// The keys are stored only there. A slot of the index has eight bytes: the
// tag, which is a part of the key's hash, and the position. The index uses linear
// probing. Removing an entry moves the following ones back, so there are no
// tombstones, and the index never has to be rebuilt while entries come and go. It
// allocates only when it doubles its size.
package probe

import "math/bits"

const (
	slotsMin  = 64
	goldenMul = 0x9E3779B97F4A7C15
)

// A slot is empty if pos is 0. Otherwise it holds position pos-1.
type slot struct{ tag, pos uint32 }

// Index maps tags to positions below 1<<32 - 1. Several entries may have the same
// tag. The zero value is an empty index. It is not safe for concurrent use.
type Index struct {
	slots []slot // length is a power of two, or 0
	shift uint   // 32 - log2(len(slots))
	used  int
}

// Tag returns the tag for a key's 64-bit hash. It works well with weak hashes, too.
func Tag(hash uint64) uint32 { return uint32(hash * goldenMul >> 32) }

// Len returns the number of entries.
func (x *Index) Len() int { return x.used }

// Bytes returns the size of the index in bytes.
func (x *Index) Bytes() int { return 8 * len(x.slots) }

// Find returns the slot of the entry that has the tag and for whose position same
// returns true. It returns -1 if there is none. The slot is valid until the next
// call of Insert or Remove.
func (x *Index) Find(tag uint32, same func(pos uint32) bool) int {
	if len(x.slots) == 0 {
		return -1
	}
	mask := len(x.slots) - 1
	for i := int(tag >> x.shift); x.slots[i].pos != 0; i = (i + 1) & mask {
		if x.slots[i].tag == tag && same(x.slots[i].pos-1) {
			return i
		}
	}
	return -1
}

// At returns the position in a slot.
func (x *Index) At(slot int) uint32 { return x.slots[slot].pos - 1 }

// Set changes the position in a slot. The key must be the same.
func (x *Index) Set(slot int, pos uint32) { x.slots[slot].pos = pos + 1 }

// Insert adds an entry.
func (x *Index) Insert(tag, pos uint32) {
	if 2*(x.used+1) > len(x.slots) {
		x.grow()
	}
	x.used++
	x.put(slot{tag, pos + 1})
}

func (x *Index) put(s slot) {
	mask := len(x.slots) - 1
	i := int(s.tag >> x.shift)
	for x.slots[i].pos != 0 {
		i = (i + 1) & mask
	}
	x.slots[i] = s
}

func (x *Index) grow() {
	old := x.slots
	n := max(slotsMin, 2*len(old))
	x.slots = make([]slot, n)
	x.shift = uint(32 - bits.TrailingZeros(uint(n)))
	for _, s := range old {
		if s.pos != 0 {
			x.put(s)
		}
	}
}

// Remove removes the entry in a slot. Later entries whose search would stop at the gap are
// moved into it.
func (x *Index) Remove(gap int) {
	mask := len(x.slots) - 1
	for i := (gap + 1) & mask; x.slots[i].pos != 0; i = (i + 1) & mask {
		home := int(x.slots[i].tag >> x.shift)
		if (i-home)&mask >= (i-gap)&mask {
			x.slots[gap] = x.slots[i]
			gap = i
		}
	}
	x.slots[gap] = slot{}
	x.used--
}
