package sse

import (
	"os/exec"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/testrun"
)

// The manual's code for browsers gets a feed that is faster than its handler.
func TestFollowBoundsItsQueue(t *testing.T) {
	testrun.NeedsProgram(t, "node")
	out, err := exec.CommandContext(t.Context(), "node", "testdata/slow_handler.mjs").CombinedOutput()
	require.NoError(t, err, "it needs Node 26: %s", out)
}
