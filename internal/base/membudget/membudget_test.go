package membudget

import (
	"runtime/debug"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestALimitLowersADefaultAndNeverRaisesIt(t *testing.T) {
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(-1))

	for limitMiB, want := range map[int64]int{64: 8, 256: 36, 512: 109, 1024: 256, 1 << 20: 256} {
		debug.SetMemoryLimit(limitMiB << 20)
		LimitHeap()

		require.Equal(t, limitMiB<<20, debug.SetMemoryLimit(-1), "a chosen limit stays")
		require.Equal(t, want, Fit(256), limitMiB)
	}
}
