package pace_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/base/pace"
)

func TestRowsFollowTheDurationWithinTheLimits(t *testing.T) {
	p := pace.Pace{Target: 100, Min: 10, Max: 60}
	rows := []int{p.Rows()}
	for _, took := range []time.Duration{1, 49, 50, 100, 1, 1, 300, 10_000} {
		p.Took(took)
		rows = append(rows, p.Rows())
	}
	require.Equal(t, []int{10, 20, 40, 40, 40, 60, 60, 20, 10}, rows)
}
