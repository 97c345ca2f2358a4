package ring_test

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/waltz-log/waltz/internal/base/ring"
)

// TestQueueIsASlice does the same random operations on a queue and on a slice, and
// compares them.
func TestQueueIsASlice(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var q ring.Queue[int]
		var want []int
		next := 0
		t.Repeat(map[string]func(*rapid.T){
			"push": func(*rapid.T) {
				q.Push(next)
				want = append(want, next)
				next++
			},
			"pop": func(t *rapid.T) {
				if len(want) == 0 {
					t.Skip()
				}
				require.Equal(t, want[0], q.Pop())
				want = want[1:]
			},
			"remove": func(t *rapid.T) {
				if len(want) == 0 {
					t.Skip()
				}
				i := rapid.IntRange(0, len(want)-1).Draw(t, "i")
				require.Equal(t, want[i], q.Remove(i))
				want = slices.Delete(slices.Clone(want), i, i+1)
			},
			"search": func(t *rapid.T) {
				from := rapid.IntRange(0, next).Draw(t, "from")
				i, _ := slices.BinarySearch(want, from)
				require.Equal(t, i, q.Search(func(v *int) bool { return *v >= from }))
			},
			"": func(t *rapid.T) {
				require.Equal(t, len(want), q.Len())
				for i := range want {
					require.Equal(t, want[i], *q.At(i))
				}
			},
		})
	})
}
