package memory

import (
	"hash/maphash"
	"math/rand/v2"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSlotsBehaveLikeAMap(t *testing.T) {
	kinds := []*kind{{seed: maphash.MakeSeed()}, {seed: maphash.MakeSeed()}}
	r := rand.New(rand.NewPCG(1, 2))
	var table slots
	want := map[entity]int{}
	for step := range 40_000 {
		n := r.IntN(100)
		e := []entity{{text: strconv.Itoa(n)}, {number: int64(n)}, {other: n}}[r.IntN(3)]
		e.kind = kinds[r.IntN(2)]
		s := table.find(e)
		value, has := want[e]
		require.Equal(t, has, s != nil)
		growing := step/5000%2 == 0
		switch {
		case has && !growing:
			require.Equal(t, value, s.value)
			table.remove(s)
			delete(want, e)
		case !has && growing:
			table.add(e).value = step
			want[e] = step
		}
		require.Len(t, want, table.len())
	}
	require.LessOrEqual(t, len(table.chunks), 2, "an empty table has given its memory back")
}
