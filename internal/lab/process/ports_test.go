package process

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// Among 500 ports that are drawn independently, two are the same in 99.8% of all runs.
func TestNoPortIsGivenTwice(t *testing.T) {
	given := map[int]bool{}
	for range 500 {
		ports, err := FreePorts(1)
		require.NoError(t, err)
		require.NotContains(t, given, ports[0])
		given[ports[0]] = true
	}
}
