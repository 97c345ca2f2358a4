package memory

import (
	"math/rand/v2"
	"reflect"
	"slices"
	"sync/atomic"

	"github.com/waltz-log/waltz/waltz"
)

// values are the values of a partition that are in memory. If there are too many, one that was not read
// lately makes room.
type values struct {
	bytesMax int
	bytes    int
	reserved int // of bytesMax, for the filter of business keys
	slots    map[entity]*slot
	clock    []*slot // all slots; the hand goes round and round
	hand     int
	latest   [4]entity // those that were put last
}

// slot is the place of one value.
type slot struct {
	entity  entity
	value   any
	changed waltz.ID // nothing has changed the value after this transaction
	bytes   int
	index   int32       // in the clock
	read    atomic.Bool // since the hand has passed
}

// slotBytes is what a value needs beside itself and its key, with its share of the map and the clock. See
// TestMemoryOfAValue.
const slotBytes = 184

func newValues(bytesMax int) values { return values{bytesMax: bytesMax, slots: map[entity]*slot{}} }

func (v *values) put(e entity, value any, at waltz.ID) {
	copy(v.latest[1:], v.latest[:])
	v.latest[0] = e
	v.set(v.slotOf(e), value, at)
}

// slotOf returns the slot of an entity, and adds an empty one if there is none.
func (v *values) slotOf(e entity) *slot {
	s := v.slots[e]
	if s == nil {
		s = &slot{entity: e, index: int32(len(v.clock)), bytes: slotBytes + len(e.text) + size(reflect.ValueOf(e.other))} //nolint:gosec // each slot has more than 100 bytes
		v.bytes += s.bytes
		v.clock = append(v.clock, s)
		v.slots[e] = s
	}
	return s
}

// set sets a value. If it needs too much memory, others make room, or the value itself.
func (v *values) set(s *slot, value any, at waltz.ID) {
	more := s.entity.kind.size(value) - s.entity.kind.size(s.value)
	s.value, s.changed, s.bytes = value, at, s.bytes+more
	v.bytes += more
	v.reserve(v.reserved)
}

// reserve leaves some of the memory to others, and removes values until the rest is enough.
func (v *values) reserve(bytes int) {
	v.reserved = bytes
	for v.bytes+bytes > v.bytesMax && len(v.clock) > 0 {
		v.makeRoom()
	}
}

// makeRoom removes the next value that was not read since the hand has passed it.
func (v *values) makeRoom() {
	for {
		v.hand %= len(v.clock)
		if s := v.clock[v.hand]; !s.read.Swap(false) {
			v.remove(s)
			return
		}
		v.hand++
	}
}

func (v *values) remove(s *slot) {
	last := v.clock[len(v.clock)-1]
	v.clock[s.index], last.index = last, s.index
	v.clock[len(v.clock)-1] = nil
	v.clock = v.clock[:len(v.clock)-1]
	delete(v.slots, s.entity)
	v.bytes -= s.bytes
}

// change applies a change to the value of its entity, if it is there.
func (v *values) change(c *changed) {
	s := v.slots[c.entity]
	if s == nil {
		v.create(c)
		return
	}
	next, ok := c.apply(s.value)
	if !ok {
		v.remove(s)
		return
	}
	v.set(s, next, c.at)
}

// create adds the value of a new entity.
func (v *values) create(c *changed) {
	if !c.fresh || !c.entity.kind.kept {
		return
	}
	if value, ok := c.apply(nil); ok {
		v.set(v.slotOf(c.entity), value, c.at)
	}
}

// sample returns a random entity whose value is in memory, and those that were read from the tables last.
// So a developer who tries a new decision hears of a mistake at once.
func (v *values) sample() []entity {
	if len(v.clock) == 0 {
		return nil
	}
	all := []entity{v.clock[rand.IntN(len(v.clock))].entity}
	for _, e := range v.latest {
		if v.slots[e] != nil && !slices.Contains(all, e) {
			all = append(all, e)
		}
	}
	return all
}

// size returns the number of bytes of a value. A value has no pointers other than those of texts.
func size(v reflect.Value) int {
	switch v.Kind() {
	case reflect.String:
		return int(v.Type().Size()) + v.Len()
	case reflect.Struct:
		n := int(v.Type().Size())
		for _, f := range v.Fields() {
			if k := f.Kind(); k == reflect.String || k == reflect.Struct || k == reflect.Array {
				n += size(f) - int(f.Type().Size())
			}
		}
		return n
	case reflect.Array:
		n := 0
		for i := range v.Len() {
			n += size(v.Index(i))
		}
		return n
	case reflect.Invalid:
		return 0
	}
	return int(v.Type().Size())
}
