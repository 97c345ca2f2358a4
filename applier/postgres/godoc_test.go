package postgres_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/postgres"
)

// The example needs a server, so it has no comment with its output, and go test would only compile it.
func TestTheExampleCommitsDeclinesAndVerifies(t *testing.T) {
	t.Setenv("WALTZ_DB", postgres.EmptyDatabase(t))
	t.Setenv("SCRATCH_DB", postgres.EmptyDatabase(t))

	printed := printedBy(t, Example)

	require.Equal(t, "committed\ndeclined\nview bikes: replayed 1 transaction\n  ok     rentals: 1 row\n", printed)
}

// printedBy returns what an example writes to standard output. It replaces os.Stdout meanwhile, so the
// test must not be parallel.
func printedBy(t *testing.T, example func()) string {
	t.Helper()
	file, err := os.Create(filepath.Join(t.TempDir(), "stdout"))
	require.NoError(t, err)
	defer file.Close()

	stdout := os.Stdout
	os.Stdout = file
	defer func() { os.Stdout = stdout }()
	example()

	text, err := os.ReadFile(file.Name())
	require.NoError(t, err)
	return string(text)
}
