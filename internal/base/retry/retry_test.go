package retry_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/base/retry"
)

func TestPausesGrowUpToTheLimit(t *testing.T) {
	for _, c := range []struct {
		backoff retry.Backoff
		want    []time.Duration
	}{
		{retry.Backoff{Min: 10, Max: 50}, []time.Duration{10, 20, 40, 50, 50}},
		{retry.Backoff{Min: 100, Max: 300, Factor: 1.5}, []time.Duration{100, 150, 225, 300}},
		{retry.Backoff{Min: 70, Max: 50}, []time.Duration{50, 50}},
		{retry.Backoff{Max: time.Second}, []time.Duration{0, 0}},
		{retry.Backoff{Min: time.Millisecond, Max: time.Second}, []time.Duration{time.Millisecond, 2 * time.Millisecond}},
	} {
		for range 2 {
			c.backoff.Reset()
			for _, want := range c.want {
				require.Equal(t, want, c.backoff.Next())
			}
		}
	}
}

func TestJitterStaysWithinItsFraction(t *testing.T) {
	b := retry.Backoff{Min: time.Second, Max: time.Second, Jitter: 0.25}
	seen := map[time.Duration]bool{}
	for range 100 {
		pause := b.Next()
		require.InEpsilon(t, time.Second, pause, 0.251)
		seen[pause] = true
	}
	require.Greater(t, len(seen), 1)
}

func TestWaitEndsWithTheCauseOfTheContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cause := errors.New("too late")
		ctx, cancel := context.WithTimeoutCause(t.Context(), 2*time.Second, cause)
		defer cancel()
		began := time.Now()
		b := retry.Backoff{Min: time.Second, Max: time.Minute}
		require.NoError(t, b.Wait(ctx))
		require.Equal(t, time.Second, time.Since(began))
		require.ErrorIs(t, b.Wait(ctx), cause)
		require.Equal(t, 2*time.Second, time.Since(began))
		require.ErrorIs(t, retry.Sleep(ctx, 0), cause)
	})
}
