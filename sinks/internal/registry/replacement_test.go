package registry

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/sinks/internal/rules"
	"github.com/waltz-log/waltz/sinks/internal/tables"
)

func TestTheNumberOfTheFileIsReadBackFromEachReplacement(t *testing.T) {
	for _, written := range []int{1, 9999} {
		l := tables.Layout{Sink: &rules.Sink{Version: written}}
		version := Lineage{{Version: written}}.Next(l)
		require.Equal(t, written+10_000, version)
		for range replacementsEnd / replacementStep { // the numbers wrap around
			next := Lineage{{Version: version}}.Next(l)
			require.Equal(t, written, Written(next))
			require.NotContains(t, []int{written, version}, next)
			require.Less(t, next, replacementsEnd)
			version = next
		}
	}
}
