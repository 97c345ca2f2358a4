package archive

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// Two writers may fill a gap from different IDs. What the catalog lists is trimmed and pruned, so
// it must be readable.
func TestPackIsReadAroundAnotherOneInsideIt(t *testing.T) {
	t.Parallel()
	h := history{}.extend(1, 30, 10)
	a := New(newMemory(), "key")
	h.pack(t, a, 5, 10)
	h.pack(t, a, 0, 20, 30)
	for _, err := range a.Packs(t.Context(), 1, 0) {
		require.NoError(t, err)
	}
	h.requireReadable(t, readerOf(a), 15, 29)
}
