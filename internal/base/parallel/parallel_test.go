package parallel

import (
	"context"
	"io"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
)

func TestCollectKeepsTheLimitAndTheOrder(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var started, startedAtOnce atomic.Int64
		release := make(chan struct{})
		go func() {
			synctest.Wait()
			startedAtOnce.Store(started.Load())
			close(release)
		}()
		squares, err := Collect(t.Context(), 5, 2, func(_ context.Context, i int) (int, error) {
			started.Add(1)
			<-release
			return i * i, nil
		})
		require.NoError(t, err)
		require.Equal(t, []int{0, 1, 4, 9, 16}, squares)
		require.EqualValues(t, 2, startedAtOnce.Load())
	})
}

func TestFirstErrorCancelsTheOtherCalls(t *testing.T) {
	t.Parallel()
	err := Each(t.Context(), 3, 3, func(ctx context.Context, i int) error {
		if i == 1 {
			return io.EOF
		}
		<-ctx.Done()
		return ctx.Err()
	})
	require.ErrorIs(t, err, io.EOF)
}

func TestStopWaitsForAllFunctions(t *testing.T) {
	t.Parallel()
	var ended atomic.Int64
	run := func(ctx context.Context) {
		<-ctx.Done()
		ended.Add(1)
	}
	stop := Start(t.Context(), run, run)
	stop()
	require.EqualValues(t, 2, ended.Load())
}
