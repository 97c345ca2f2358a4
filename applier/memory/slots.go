package memory

import (
	"hash/maphash"
	"sync/atomic"

	"github.com/waltz-log/waltz/internal/base/probe"
	"github.com/waltz-log/waltz/waltz"
)

// slots is a hash table of values, which are numbered from 0. Unlike a map, it has no pointer to a
// slot and no second copy of its key, so the garbage collector has fewer pointers to follow.
// A *slot is valid until the next call of remove.
type slots struct {
	index  probe.Index
	chunks []*[chunkSlots]slot
}

const chunkSlots = 64

// slot is the place of one value.
type slot struct {
	entity      entity
	value       any
	changed     waltz.ID // nothing has changed the value after this transaction
	bytes       int
	tag         uint32       // of the entity
	read        atomic.Bool  // since the clock's hand has passed
	neededUntil atomic.Int32 // a minute of [values]; until then, only contexts may replace the value
}

// tag returns a hash of the entity.
func (e entity) tag() uint32 {
	switch {
	case e.other != nil:
		return probe.Tag(maphash.Comparable(e.kind.seed, e.other))
	case e.text != "":
		return probe.Tag(maphash.String(e.kind.seed, e.text))
	}
	return probe.Tag(maphash.Comparable(e.kind.seed, e.number))
}

func (t *slots) len() int { return t.index.Len() }

func (t *slots) at(n int) *slot { return &t.chunks[n/chunkSlots][n%chunkSlots] }

// find returns the slot of an entity, or nil.
func (t *slots) find(e entity) *slot {
	i := t.index.Find(e.tag(), func(n uint32) bool { return t.at(int(n)).entity == e })
	if i < 0 {
		return nil
	}
	return t.at(int(t.index.At(i)))
}

// add adds an empty slot for an entity that has none.
func (t *slots) add(e entity) *slot {
	n := t.len()
	if n == len(t.chunks)*chunkSlots {
		t.chunks = append(t.chunks, new([chunkSlots]slot))
	}
	s := t.at(n)
	s.entity = e
	s.tag = e.tag()
	t.index.Insert(s.tag, uint32(n)) //nolint:gosec // 2^32 slots would need over 300 GB
	return s
}

// entryOf returns the entry of the index that refers to a slot.
func (t *slots) entryOf(s *slot) int {
	return t.index.Find(s.tag, func(n uint32) bool { return t.at(int(n)) == s })
}

// remove removes a slot, and moves the last one to its place.
func (t *slots) remove(s *slot) {
	last := t.at(t.len() - 1)
	entry := t.entryOf(s)
	t.index.Set(t.entryOf(last), t.index.At(entry))
	t.index.Remove(entry)
	s.entity, s.value, s.changed, s.bytes, s.tag = last.entity, last.value, last.changed, last.bytes, last.tag
	s.read.Store(last.read.Load())
	s.neededUntil.Store(last.neededUntil.Load())
	*last = slot{}
	if keep := t.len()/chunkSlots + 2; len(t.chunks) > keep { // one spare chunk, for the next add
		clear(t.chunks[keep:])
		t.chunks = t.chunks[:keep]
	}
}
