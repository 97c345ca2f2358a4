package docs

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTheChecklistIsShort(t *testing.T) {
	const itemsMax = 25
	items := strings.Count(readFile(t, "production/checklist.md"), "- [ ] ")

	require.NotZero(t, items)
	require.LessOrEqual(t, items, itemsMax, "list only what Waltz can neither check nor refuse")
}
