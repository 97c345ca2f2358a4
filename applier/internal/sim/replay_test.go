//go:build !race

package sim

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// Goroutines that wake together run in the runtime's order. The race detector makes that order random, so a seed
// replays only without it.
func TestSeedReplays(t *testing.T) {
	onOneThread(t)
	for seed := range max(*seeds, 10) {
		// Callers that one batch wakes depend on that order so often that a preemption could change it.
		if *seeds == 0 && newWorld(seed).callersEach > 1 {
			continue
		}
		require.Equal(t, simulate(t, seed).transcript(), simulate(t, seed).transcript(), "seed %d", seed)
	}
	require.NotEqual(t, simulate(t, 1).transcript(), simulate(t, 2).transcript())
}
