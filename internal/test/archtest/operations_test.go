package archtest

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestEachStateNamesATestForEachOperation(t *testing.T) {
	const header = "| state | backup and restore | copy | move | rollback | lossy failover |\n"
	page, err := os.ReadFile("README.md")
	require.NoError(t, err)
	_, table, found := strings.Cut(string(page), header)
	require.True(t, found, "README.md lacks the table %s", header)
	table, _, _ = strings.Cut(strings.TrimSpace(table), "\n\n")

	exists := map[string]bool{}
	declaration := regexp.MustCompile(`(?m)^func (Test\w+)\(`)
	for _, file := range tracked(t) { // also those with build tags
		if strings.HasSuffix(file, "_test.go") {
			text, _ := os.ReadFile(filepath.Join(root, file)) // it may be removed in the work tree
			for _, match := range declaration.FindAllSubmatch(text, -1) {
				exists[string(match[1])] = true
			}
		}
	}

	name := regexp.MustCompile(`\bTest\w+`)
	for _, row := range strings.Split(table, "\n")[1:] {
		cells := strings.Split(strings.Trim(row, "|"), "|")
		require.Len(t, cells, 6, row)
		for _, cell := range cells[1:] {
			assert.Regexp(t, `\bTest\w|^ n/a: \S`, cell, "%s: name a test, or write n/a: and the reason", cells[0])
		}
		for _, test := range name.FindAllString(row, -1) {
			assert.True(t, exists[test], "%s: no file in Git has %s", cells[0], test)
		}
	}
}
