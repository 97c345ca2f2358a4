package grace

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestOnlyACancellationIsDelayed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for reason, after := range map[error]time.Duration{context.Canceled: Period, context.DeadlineExceeded: time.Hour} {
			ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
			defer cancel()
			late, release := Context(ctx)
			defer release()
			stop := AfterFunc(ctx, func() { t.Error("the call has finished in time") })
			began := time.Now()
			if after == Period {
				cancel()
			}
			synctest.Wait()
			require.True(t, stop())
			require.NoError(t, late.Err())
			<-late.Done()
			require.Equal(t, after, time.Since(began))
			require.ErrorIs(t, late.Err(), reason)
		}
	})
}
