package sinks_test

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/sinks"
)

// All files in testdata are right, and so are their own tests. Those for PostgreSQL have none:
// TestMaterializedBenchmarkQueries runs them.
func TestFiles(t *testing.T) {
	files, err := filepath.Glob("testdata/*.yaml")
	require.NoError(t, err)
	require.NotEmpty(t, files)
	for _, file := range files {
		t.Run(filepath.Base(file), func(t *testing.T) {
			t.Parallel()
			s, err := sinks.Load(file, sinks.Options{})
			require.NoError(t, err)
			if strings.HasPrefix(s.DB(), "postgres:") {
				return
			}
			results, err := s.Test(t.Context(), sinks.TestOptions{Seed: 1})
			require.NoError(t, err)
			require.NotEmpty(t, results)
			for _, r := range results {
				require.True(t, r.OK, "%s: %s", r.Name, r.Failure)
			}
		})
	}
}
