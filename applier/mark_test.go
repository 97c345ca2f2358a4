package applier

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/waltz"
)

func TestStepNeedsItsWholeRange(t *testing.T) {
	b := &batch{after: 3, mark: 9, items: []item{{c: waltz.Committed{ID: 5}}, {c: waltz.Committed{ID: 7}}}}
	for _, p := range []part{{0, 2, 3, 9}, {0, 0, 3, 4}, {0, 1, 4, 6}, {2, 2, 7, 9}} {
		require.NoError(t, b.checkStep(p), p)
	}
	for name, p := range map[string]part{
		"begins before the batch": {0, 2, 2, 9},
		"ends after the batch":    {0, 2, 3, 10},
		"lacks its first item":    {1, 2, 3, 9},
		"lacks its last item":     {0, 1, 3, 9},
		"repeats an item":         {0, 2, 5, 9},
		"moves the mark back":     {2, 2, 9, 8},
	} {
		require.ErrorIs(t, b.checkStep(p), errSkips, name)
	}
}
