package docs

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestListings compares the tutorial with the same file.
func TestGoDocBeginsWithTheProgramOfTheTutorial(t *testing.T) {
	const source, clause = "../examples/seats/main.go", "package main\n"
	_, program, found := strings.Cut(readFile(t, source), clause)
	require.True(t, found)

	var want strings.Builder
	for line := range strings.Lines(clause + program) {
		want.WriteString(strings.TrimSpace("//\t"+line) + "\n")
	}

	for _, file := range []string{"../app/doc.go", "../applier/service/doc.go"} {
		_, rest, _ := strings.Cut(readFile(t, file), "\n//\n")
		require.True(t, strings.HasPrefix(rest, want.String()), "%s: after the first paragraph, want:\n%s", file, want.String())
	}
}
