package expiry

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service/internal/running/warnings"
	"github.com/waltz-log/waltz/internal/servicestate/horizon"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

func TestHorizonRestsAfterARestore(t *testing.T) {
	log := waltztest.New(t, 1).Client()
	m := newMover(New(Options{Logger: new(warnings.Log), Log: log, For: time.Hour}))
	began := time.Now()
	m.rests[0].began = began
	last := &horizon.Record{Number: 3, At: began.Add(-time.Hour), Log: "ancestor"}
	require.False(t, m.due(0, last, began.Add(59*time.Minute)))
	require.True(t, m.due(0, last, began.Add(time.Hour)))
	last.Log = log.LogID()
	require.True(t, m.due(0, last, began))
}

func TestJumpsAreDiscountedUntilTheTimeHasPassed(t *testing.T) {
	const keep = 100 * time.Second
	var j jumps
	for _, step := range []struct{ monotonic, ahead, want time.Duration }{
		{1, 0, 0},
		{2, 500, 500},
		{3, 0, 0}, // it is corrected
		{4, 30, 30},
		{50, 70, 70},
		{149, 70, 70},
		{150, 70, 0},
		{151, -20, 0},
	} {
		got := j.since((step.monotonic+step.ahead)*time.Second, step.monotonic*time.Second, keep)
		require.Equal(t, step.want*time.Second, got, "%+v", step)
	}
}
