package dbtest_test

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/testrun"
)

func TestATestWithAServerIsCached(t *testing.T) {
	testrun.NeedsServer(t, "PostgreSQL")
	testrun.NeedsBuildTools(t)
	t.Setenv("GOFLAGS", strings.ReplaceAll(os.Getenv("GOFLAGS"), "-count=1", ""))
	run := func() string {
		out, err := exec.CommandContext(t.Context(), "../../../scripts/test.sh", "-v", "-run", "^TestPostgreSQLIsDurable$", ".").CombinedOutput()
		require.NoError(t, err, "%s", out)
		return string(out)
	}

	require.Contains(t, run(), "--- PASS: TestPostgreSQLIsDurable")
	require.Contains(t, run(), "(cached)")
}
