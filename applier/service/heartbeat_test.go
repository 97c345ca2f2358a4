package service

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/internal/sql/heartbeat"
	"github.com/waltz-log/waltz/txcontext"
	"github.com/waltz-log/waltz/waltz"
)

func TestHeartbeatsQuoteNoValues(t *testing.T) {
	require.NoError(t, redacted(nil))
	stopped := redacted(&applier.TransactionError{Fault: applier.Fault{Code: "23514"}, Err: errors.New("the row of ann")})
	require.ErrorContains(t, stopped, "23514")
	require.NotContains(t, stopped.Error(), "of ann")
	require.NotContains(t, redacted(errors.New("duplicate entry 'ann'")).Error(), "ann")
	for _, cause := range []error{context.DeadlineExceeded, waltz.ErrDenied} {
		err := redacted(fmt.Errorf("customer ann: %w", cause))
		require.ErrorIs(t, err, cause)
		require.NotContains(t, err.Error(), "customer")
	}
}

func TestRequestsBeyondTheLimitsOfTheLogAreReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c counters
		for range 3 {
			c.countStreak(CodeInvalid, txcontext.Result{}, waltz.ErrTooManyLocks)
			time.Sleep(heartbeat.Interval)
		}
		var state heartbeat.State
		c.streak.Describe(&state)
		require.Empty(t, state.Waiting, "smaller requests may work")
		require.Len(t, state.Failures, 1)
	})
}
