package e2e

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/testrun"
)

var commands testrun.Programs // shared by all tests of this package

// command builds a command for tests, and returns its path.
func command(t testing.TB, pkg string) string {
	t.Helper()
	return built(t, pkg, testrun.ProgramFlags()...)
}

// plainCommand builds a command for benchmarks and the torture, without the race detector. In make
// test, command has the same flags, so that one build is enough for both.
func plainCommand(t testing.TB, pkg string) string { return built(t, pkg, "-ldflags=-w") }

func built(t testing.TB, pkg string, flags ...string) string {
	t.Helper()
	path, err := commands.Path(pkg, flags...)
	require.NoError(t, err)
	return path
}
