package reaction

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestKeysOfDueTasksAreStored(t *testing.T) {
	l := Lane{Service: "s", Reaction: "r"}
	require.Equal(t, l.prefix(duePrefix)+digest("%s", `"\u00e4" -62135596800000000`)+":0", l.TimerKey(&Due{Row: "ä"}))

	first := FanOut{Position: Position{ID: 7}, Stamp: 1, Key: "k"}
	again := first // its cause was lost in a restore, and is committed again
	again.Stamp = 2
	require.Equal(t, l.FanOutKey(&Due{Row: "a", FanOut: &first}), l.FanOutKey(&Due{Row: "a", FanOut: &again}))
	first.Page = 1
	again.Page = 1
	require.NotEqual(t, l.FanOutKey(&Due{FanOut: &first}), l.FanOutKey(&Due{FanOut: &again}))
}
