package archive

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestCostlyLooksBecomeRare(t *testing.T) {
	t.Parallel()
	require.Equal(t, 10*time.Second, RecheckRest(1, time.Minute, 4*time.Second))
	require.Equal(t, 10*time.Minute, RecheckRest(1, 24*time.Hour, 4*time.Second))
	require.Less(t, RecheckRest(1, 24*time.Hour, time.Millisecond), time.Second)
	require.Equal(t, time.Minute, SweepRest(time.Hour, 30*time.Millisecond, true))
}
