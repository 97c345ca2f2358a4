package reactor

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/waltz"
)

func TestFailingTasksTakeTurnsWithFreshOnes(t *testing.T) {
	w, now := &window{bytesMax: 1 << 20, spares: new(atomic.Int64)}, time.Now()
	var order []waltz.ID
	fail := func() {
		next, in := w.next(now, func(*task) time.Duration { return 0 })
		require.Zero(t, in)
		w.started(next)
		w.backOff(next, now)
		order = append(order, next.cause.ID)
	}
	for id := range waltz.ID(4) {
		require.True(t, w.add(waltz.Committed{ID: id, Data: make([]byte, 1000)}, 0))
	}
	for range 7 {
		fail()
	}
	require.Equal(t, []waltz.ID{0, 0, 1, 0, 2, 1, 3}, order)
	require.Zero(t, w.bytes, "they back off in spare places")
	for _, task := range w.since(0) {
		w.settle(task)
	}
	require.Zero(t, w.spares.Load())
}

func TestLastRequestCounts(t *testing.T) {
	w := &window{}
	w.ask(&task{round: 1})
	w.ask(&task{round: 1, discard: true})
	require.Len(t, w.since(0), 1)
	require.True(t, w.first().discard)
}
