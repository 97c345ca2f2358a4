package vitals

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/waltz"
)

func TestOnlyALastingStreakCounts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s Streak
		for range failuresMin {
			s.Failed(waltz.ErrUnavailable)
		}
		require.NoError(t, s.Err())
		time.Sleep(lastsMin)
		require.ErrorIs(t, s.Err(), waltz.ErrUnavailable)
		time.Sleep(endsAfter)
		require.NoError(t, s.Err())

		s.Failed(waltz.ErrUnavailable)
		time.Sleep(lastsMin)
		require.NoError(t, s.Err(), "the earlier failures are forgotten")
		s.Failed(waltz.ErrDenied)
		require.ErrorIs(t, s.Err(), waltz.ErrDenied)
		s.End()
		require.NoError(t, s.Err())
	})
}
