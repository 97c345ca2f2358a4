package archtest

import (
	"maps"
	"regexp"
	"slices"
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

// After a rename, CI would skip such a test like any other long one.
func TestTheEssentialLongTestsExist(t *testing.T) {
	tests := strings.Join(slices.Collect(maps.Keys(testFunctions(t))), "\n") + "\n"
	script := strings.ReplaceAll(readPage(t, "scripts/test-tier.sh"), ".TestGoFiles", "") // a field of go list
	names := regexp.MustCompile(`\bTest\w+`).FindAllString(script, -1)
	require.NotEmpty(t, names)

	for _, name := range names {
		require.True(t, strings.Contains(tests, "."+name+"\n"), "scripts/test-tier.sh names %s, which does not exist", name)
	}
}
