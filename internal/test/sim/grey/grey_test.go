package grey

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/testrun"
)

// TestSchedules checks P8 and P9 of docs/internals/simulation.md.
func TestSchedules(t *testing.T) {
	for seed := range testrun.Size[uint64](10, 30, 20_000) {
		require.NoError(t, Run(seed))
	}
}
