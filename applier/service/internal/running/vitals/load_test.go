package vitals

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/admission"
	"github.com/waltz-log/waltz/internal/sql/heartbeat"
)

func TestOnlyLossesThatLastAreReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var load Load
		left, leave := context.WithCancel(t.Context())
		leave()
		beat := func(answered int) (state heartbeat.State) {
			began := time.Now()
			time.Sleep(heartbeat.Interval)
			for range answered {
				load.Note(t.Context(), "GET /", began, false, nil)
				load.Note(left, "GET /", began, false, context.Canceled)
			}
			for range 2 {
				load.Note(left, "POST /pay", began, true, context.Canceled)
				load.Note(t.Context(), "POST /pay", began, false, admission.ErrOverloaded)
			}
			load.Describe(&state)
			return state
		}

		for _, answered := range []int{1000, 1000, 1000, 0, 0} {
			require.Empty(t, beat(answered).Failures)
		}

		failures := beat(0).Failures
		require.Len(t, failures, 1)
		require.Regexp(t, "^12 requests refused and 12 given up.*POST /pay", failures[0].Error)
		require.EqualValues(t, 3012, load.Abandoned.Load())
		require.EqualValues(t, 6024, load.Requests.Load())
	})
}
