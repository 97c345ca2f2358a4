package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/testrun"
)

// binaries builds each command only once for all tests.
type binaries struct {
	mu  sync.Mutex
	dir string
	had map[string]error
}

var commands binaries // shared by all tests of this package

// build returns the path of a command, built with these flags.
func (b *binaries) build(pkg string, flags ...string) (string, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.dir == "" {
		dir, err := os.MkdirTemp("", "waltz-e2e-bin-")
		if err != nil {
			return "", err
		}
		b.dir, b.had = dir, make(map[string]error)
	}
	path := filepath.Join(b.dir, fmt.Sprint(len(flags)), filepath.Base(pkg)) // the processes have the name that users see
	err, had := b.had[path]
	if !had {
		err = build(pkg, path, flags)
		b.had[path] = err
	}
	return path, err
}

func build(pkg, path string, flags []string) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	cmd := exec.Command("go", append(append([]string{"build", "-o", path}, flags...), pkg)...)
	cmd.Dir = "../../.."
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("build %s: %w\n%s", pkg, err, out)
	}
	return nil
}

// remove removes all binaries, at the end of the test run.
func (b *binaries) remove() { _ = os.RemoveAll(b.dir) }

// command builds a command for tests, and returns its path.
func command(t testing.TB, pkg string) string {
	t.Helper()
	return built(t, pkg, testrun.ProgramFlags()...)
}

// plainCommand builds a command for benchmarks and the torture, without the race detector. In make
// test, command has the same flags, so that one build is enough for both.
func plainCommand(t testing.TB, pkg string) string { return built(t, pkg, "-ldflags=-w") }

// binVariable is an environment variable. If it names a folder, the tests run the programs waltz and
// ledger from there, such as those of a release, and do not build them.
const binVariable = "WALTZ_TEST_BIN"

func built(t testing.TB, pkg string, flags ...string) string {
	t.Helper()
	if dir, name := os.Getenv(binVariable), filepath.Base(pkg); dir != "" && (name == "waltz" || name == "ledger") {
		require.True(t, filepath.IsAbs(dir), "%s must be an absolute path", binVariable)
		path := filepath.Join(dir, name)
		require.FileExists(t, path, binVariable)
		return path
	}
	path, err := commands.build(pkg, flags...)
	require.NoError(t, err)
	return path
}
