package ambient

import (
	"io"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// below calls f some frames further down the stack.
func below(frames int, f func()) {
	if frames == 0 {
		f()
		return
	}
	below(frames-1, f)
}

func TestAnExecutionIsFoundOrRepeated(t *testing.T) {
	for _, depth := range []int{0, 60, 64, 1000} {
		var tracker Tracker[int]
		var found *int
		execute := func() error {
			below(depth, func() { found, _ = tracker.Find() })
			return io.EOF
		}
		_ = execute() // outside of Run, so the tracker stays off
		missed, _ := tracker.Run(&depth, func() error { return nil })
		require.False(t, missed)

		missed, _ = tracker.Run(&depth, execute)
		require.True(t, missed, "at depth %d", depth)
		missed, err := tracker.Run(&depth, execute)
		require.False(t, missed)
		require.Equal(t, io.EOF, err)
		require.Same(t, &depth, found)
	}
}

func TestEachGoroutineFindsItsInnermostExecution(t *testing.T) {
	var tracker, other Tracker[int]
	tracker.on.Store(true)
	want := func(in *Tracker[int], d *int, foreign bool) error {
		found, isForeign := in.Find()
		assert.True(t, found == d && isForeign == foreign, "found %v, foreign %t", found, isForeign)
		return nil
	}
	var all sync.WaitGroup
	for range 8 {
		all.Go(func() {
			var outer, inner int
			tracker.Run(&outer, func() error {
				tracker.Run(&inner, func() error { return want(&tracker, &inner, false) })
				want(&other, nil, true)
				return want(&tracker, &outer, false)
			})
			want(&tracker, nil, false)
		})
	}
	all.Wait()
	for id := range tracker.running.Range {
		t.Errorf("goroutine %s is still remembered", id)
	}
}
