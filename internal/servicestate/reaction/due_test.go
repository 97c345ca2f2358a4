package reaction_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/servicestate/reaction"
)

func TestKeysOfDueTasksAreStored(t *testing.T) {
	l := reaction.Lane{Service: "s", Reaction: "r"}
	require.Equal(t, "waltz.due:s:r:0:f7665f3497d396791b18d3635789f68f:0", l.TimerKey(&reaction.Due{Row: "ä"}))

	first := reaction.FanOut{Position: reaction.Position{ID: 7}, Stamp: 1, Key: "k"}
	again := first // its cause was lost in a restore, and is committed again
	again.Stamp = 2
	require.Equal(t, l.FanOutKey(&reaction.Due{Row: "a", FanOut: &first}), l.FanOutKey(&reaction.Due{Row: "a", FanOut: &again}))
	first.Page = 1
	again.Page = 1
	require.NotEqual(t, l.FanOutKey(&reaction.Due{FanOut: &first}), l.FanOutKey(&reaction.Due{FanOut: &again}))
}
