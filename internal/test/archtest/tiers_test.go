package archtest

import (
	"regexp"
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

// After a rename, make check would leave a drill out.
func TestTheDrillsExist(t *testing.T) {
	tests := testFunctions(t)
	drills := regexp.MustCompile(`(?m)^\./(\S+) (\w+)$`).FindAllStringSubmatch(readPage(t, "scripts/drills.txt"), -1)
	require.NotEmpty(t, drills)

	for _, drill := range drills {
		require.True(t, tests[drill[1]+"."+drill[2]], "scripts/drills.txt names %s, which does not exist", drill[0])
	}
}

// A suite that no command and no job names would never run.
func TestEachSuiteRuns(t *testing.T) {
	callers := readPage(t, ".ci/run") + readPage(t, "scripts/check.sh") + readPage(t, ".github/workflows/ci.yml")
	suites := regexp.MustCompile(`(?m)^suite_(\w+)\(\)`).FindAllStringSubmatch(readPage(t, "scripts/suite.sh"), -1)
	require.NotEmpty(t, suites)

	for _, suite := range suites {
		require.True(t, regexp.MustCompile(`\b`+suite[1]+`\b`).MatchString(callers), "nothing runs the suite %s", suite[1])
	}
}
