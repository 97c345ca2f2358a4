package memory

import (
	"fmt"
	"testing"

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
