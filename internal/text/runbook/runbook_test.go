package runbook

import (
	"os"
	"path"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestThePagesAreTheFilesOfTheManual(t *testing.T) {
	source, err := os.ReadFile("runbook.go")
	require.NoError(t, err)
	require.Len(t, All(), strings.Count(string(source), ` Page = "`), "All lacks a constant")

	entries, err := os.ReadDir("../../../docs/runbooks")
	require.NoError(t, err)
	var files, pages []string
	for _, e := range entries {
		if e.Name() != "README.md" {
			files = append(files, e.Name())
		}
	}
	for _, p := range All() {
		pages = append(pages, path.Base(p.URL()))
	}
	require.ElementsMatch(t, pages, files)
}
