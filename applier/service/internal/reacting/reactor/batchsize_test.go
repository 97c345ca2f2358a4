package reactor

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestBatchSizeRepeatsLittleAndRecovers(t *testing.T) {
	const timeout, backlog = 30 * time.Second, 100_000

	for name, c := range map[string]struct {
		perCall, perEvent time.Duration
		batchesMax        int
	}{
		"fast":        {perEvent: time.Millisecond, batchesMax: 220},
		"slow calls":  {perCall: 20 * time.Second, batchesMax: 500},
		"slow events": {perEvent: 100 * time.Millisecond, batchesMax: 900},
		"very slow":   {perEvent: 7 * time.Second, batchesMax: 50_000},
	} {
		// An outage has ended a small batch, which says nothing about the receiver.
		size := newBatchSize()
		size.timedOut(2, timeout)

		var batches, repeats int
		for rest := backlog; rest > 0; batches++ {
			events := min(size.next, rest)
			if took := c.perCall + time.Duration(events)*c.perEvent; took > timeout {
				repeats += int(timeout / c.perEvent)
				size.timedOut(events, timeout)
			} else {
				rest -= events
				size.succeeded(events, took)
			}
		}

		require.Less(t, repeats, backlog/16, name)
		require.Less(t, batches, c.batchesMax, name)
	}
}
