package archtest

import (
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/testrun"
)

// After a rename, make test would skip such a test like any other that needs a server.
func TestTheMainJobNamesItsTests(t *testing.T) {
	tests := testFunctions(t)

	for _, name := range testrun.MainJob() {
		require.True(t, tests[name], "testrun.MainJob names %s, which does not exist", name)
	}
}

func TestTheWorkflowRunsEveryNightlyPart(t *testing.T) {
	parts := regexp.MustCompile(`(?m)^parts=\((.+)\)$`).FindStringSubmatch(readPage(t, "scripts/nightly.sh"))
	require.NotNil(t, parts)

	require.Contains(t, readPage(t, ".github/workflows/ci.yml"), "part: ["+strings.ReplaceAll(parts[1], " ", ", ")+"]")
}
