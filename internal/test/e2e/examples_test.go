package e2e

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

// exampleDir returns the folder of an example that is not in Go. Only the Go tool reads the overlay
// of scripts/mutants, so a mutant gets a copy of the folder with its changed files.
func exampleDir(t testing.TB, name string) string {
	original := filepath.Join("../../../examples", name)
	mutant := os.Getenv("WALTZ_MUTANT_DIR")
	if mutant == "" {
		return original
	}
	dir := t.TempDir()
	require.NoError(t, os.CopyFS(dir, os.DirFS(original)))
	changed, err := filepath.Glob(filepath.Join(mutant, "examples", name, "*"))
	require.NoError(t, err)
	for _, file := range changed {
		content, err := os.ReadFile(file)
		require.NoError(t, err)
		require.NoError(t, os.WriteFile(filepath.Join(dir, filepath.Base(file)), content, 0o600))
	}
	return dir
}
