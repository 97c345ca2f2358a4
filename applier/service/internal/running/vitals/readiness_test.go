package vitals

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/sql/heartbeat"
)

func TestLagAndShortFailuresAreNoOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var r Readiness
		next := func(err error) (state heartbeat.State) {
			time.Sleep(heartbeat.Interval)
			r.Describe(&state, err)
			return state
		}
		require.Equal(t, heartbeat.State{Starting: true, Waiting: "behind the log"}, next(ErrBehind))
		r.Pass()
		require.Zero(t, next(ErrBehind))
		require.Equal(t, heartbeat.State{BehindMS: 5000}, next(ErrBehind))
		silent := errors.New("no answer")
		require.Zero(t, next(silent))
		require.Equal(t, "no answer", next(silent).Waiting)
		require.Zero(t, next(nil))
		require.Zero(t, next(silent))
	})
}
