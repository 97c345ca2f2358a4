package load

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestTheMeasurementLastsUntilATransferIsFinished(t *testing.T) {
	f := loadFlags{connections: 1, accounts: 2, warmup: 100 * time.Millisecond, duration: time.Second}

	for _, c := range []struct {
		latency time.Duration
		perSec  float64
	}{
		{latency: 300 * time.Millisecond, perSec: 2},
		{latency: 2050 * time.Millisecond, perSec: 0.25}, // the second transfer ends 4 s after the warm-up
	} {
		synctest.Test(t, func(t *testing.T) {
			measured, err := closedLoop(t.Context(), f, func(context.Context, draw) (bool, int64, error) {
				time.Sleep(c.latency)
				return false, 0, nil
			})

			require.NoError(t, err)
			require.InDelta(t, c.perSec, measured.perSec(f), 1e-9)
		})
	}
}
