package memory

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// A decision reads a loaded value again in its next execution.
func TestTheNewestValueIsNotEvictedFirst(t *testing.T) {
	k := NewEntity[any, string, int]("number", nil).kind
	nth := func(n int) entity { return entity{kind: k, text: fmt.Sprintf("%03d", n)} }
	v := newValues(100 * slotBytes)
	evicted := 0
	for n := range 1000 {
		v.put(nth(n), n, 0, true)
		if n >= 5 && v.slots.find(nth(n-5)) == nil {
			evicted++
		}
	}
	require.Less(t, evicted, 30)
}

func TestReadersDoNotPushOutTheValuesOfContexts(t *testing.T) {
	k := NewEntity[any, int64, int]("number", nil).kind
	v := newValues(100 * (slotBytes + 8))
	load := func(from, to int64, needed bool) {
		for n := from; n < to; n++ {
			v.put(entity{kind: k, number: n}, 0, 0, needed)
			if s := v.slots.find(entity{kind: k, number: n}); s != nil && !needed {
				s.read.Store(true) // readers are the more eager ones
			}
		}
	}
	kept := func(from, to int64) (count int) {
		for n := from; n < to; n++ {
			if v.slots.find(entity{kind: k, number: n}) != nil {
				count++
			}
		}
		return count
	}

	load(0, 60, true)
	load(1000, 2000, false)
	require.Equal(t, 60, kept(0, 60))
	require.Equal(t, 40, kept(1000, 2000), "readers use the rest")

	v.tick(v.born.Add(neededMinutes * time.Minute))
	load(2000, 3000, false)
	require.Zero(t, kept(0, 60), "no context has read them for long")

	load(0, 50, true)
	require.Equal(t, 50, kept(0, 50), "contexts take the room of readers")
}
