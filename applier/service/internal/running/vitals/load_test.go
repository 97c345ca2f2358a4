package vitals

import (
	"context"
	"errors"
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

		for _, answered := range []int{1000, 1000, 1000, 1, 1} {
			require.Empty(t, beat(answered).Failures)
		}

		failures := beat(1).Failures
		require.Len(t, failures, 1)
		require.Regexp(t, "^12 requests refused and 12 given up.*POST /pay", failures[0].Error)
		require.EqualValues(t, 3015, load.Abandoned.Load())
		require.EqualValues(t, 6030, load.Requests.Load())
	})
}

// callers send a request in each period, and leave without an answer after their patience. The gate takes none of them for lost.
type callers struct{ period, patience time.Duration }

// firstWarning returns the time of the first heartbeat with a failure, or 0 if there is none for a minute.
func (c callers) firstWarning(t *testing.T, load *Load, firstBeat time.Duration, afterEach func()) time.Duration {
	left, leave := context.WithCancel(t.Context())
	leave()

	const step = 50 * time.Millisecond
	for now := step; now < time.Minute; now += step {
		time.Sleep(step)
		if now >= c.patience && (now-c.patience)%c.period == 0 {
			load.Note(left, "POST /pay", time.Now().Add(-c.patience), false, context.Canceled)
			afterEach()
		}
		if now%heartbeat.Interval != firstBeat {
			continue
		}

		var state heartbeat.State
		load.Describe(&state)
		if len(state.Failures) > 0 {
			require.Equal(t, heartbeat.JobKeepUp, state.Failures[0].Job)
			require.Contains(t, state.Failures[0].Error, "saturated: POST /pay")
			return now
		}
	}
	return 0
}

func TestAnInstanceThatAnswersNobodyIsReportedWithin15Seconds(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range []callers{{50 * ms, 150 * ms}, {time.Second, 300 * ms}, {time.Second, time.Second}, {3 * time.Second, 3 * time.Second}, {200 * ms, 9 * time.Second}} {
		for firstBeat := time.Duration(0); firstBeat < heartbeat.Interval; firstBeat += 500 * ms {
			synctest.Test(t, func(t *testing.T) {
				var load Load

				after := c.firstWarning(t, &load, firstBeat, func() {})

				require.GreaterOrEqual(t, after, lastsMin, "%v", c)
				require.LessOrEqual(t, after, 15*time.Second, "%v", c)

				var state heartbeat.State
				load.Note(t.Context(), "POST /pay", time.Now(), false, nil)
				load.Describe(&state)
				require.Empty(t, state.Failures, "an answer ends the warning")
			})
		}
	}
}

func TestCallersWhoLeaveForTheirOwnReasonsAreNotReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var declining, quiet Load
		decline := func() { declining.Note(t.Context(), "POST /pay", time.Now(), false, errors.New("declined")) }

		require.Zero(t, callers{time.Second, 9 * time.Second}.firstWarning(t, &declining, 0, decline), "others get answers")
		require.Zero(t, callers{10 * time.Second, 200 * time.Millisecond}.firstWarning(t, &quiet, 0, func() {}), "they are few and impatient")
	})
}
