package docs

import (
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/rpc/version"
)

// The index numbers the pages to read before production, for contexts, sinks and services. Words are counted
// as by wc -w, with listings and with the index itself.
func TestTheReadingBeforeProductionIsShort(t *testing.T) {
	const wordsMax = 20_000
	index := readFile(t, "README.md")
	words := map[string]int{"README.md": len(strings.Fields(index))}
	for _, item := range regexp.MustCompile(`(?m)^\d+\. \[.+?\]\((.+?)\)`).FindAllStringSubmatch(index, -1) {
		page := item[1]
		words[page] = len(strings.Fields(readFile(t, page)))
	}
	tutorials := []string{"contexts/tutorial.md", "sinks/tutorial.md", "tutorial.md"}
	for _, page := range append(tutorials, readme, "services/deploys.md", "production/checklist.md") {
		require.Contains(t, words, page)
	}
	sum := 0
	for _, n := range words {
		sum += n
	}
	require.LessOrEqual(t, sum, wordsMax, "move rare cases to docs/reference: %v", words)
}

// Each version in the changelog has the same three lists.
func TestTheChangelogHasThreeListsForEachVersion(t *testing.T) {
	versions := strings.Split(readFile(t, "../CHANGELOG.md"), "\n## ")[1:]
	require.NotEmpty(t, versions)
	heading := regexp.MustCompile(`(?m)^#{1,3} .*`)
	for _, text := range versions {
		number, lists, _ := strings.Cut(text, "\n")
		require.Equal(t, []string{"### Do this", "### Corrected results", "### New"}, heading.FindAllString(lists, -1), number)
	}
}

// The first section belongs to this build, and only that one may lack a date.
func TestTheChangelogDatesEachRelease(t *testing.T) {
	headings := regexp.MustCompile(`(?m)^## .*`).FindAllString(readFile(t, "../CHANGELOG.md"), -1)
	require.NotEmpty(t, headings)

	number := regexp.QuoteMeta(strings.TrimSuffix(version.Number, "-dev"))
	require.Regexp(t, `^## `+number+` \((unreleased|\d{4}-\d\d-\d\d)\)$`, headings[0])
	for _, heading := range headings[1:] {
		require.Regexp(t, `^## \d+\.\d+\.\d+ \(\d{4}-\d\d-\d\d\)$`, heading)
	}
}

// These lines also become the notes of the release on GitHub.
func TestTheChangelogBeginsEachVersionWithASummary(t *testing.T) {
	versions := strings.Split(readFile(t, "../CHANGELOG.md"), "\n## ")[1:]
	require.NotEmpty(t, versions)

	for _, text := range versions {
		opening, _, _ := strings.Cut(text, "\n### ")
		require.Regexp(t, `(?s)\n\*\*What it brings:\*\* .+\n\*\*Who must act:\*\* .+\n\*\*Rollback:\*\* .+`, opening)
	}
}

// Readers skip the steps that don't affect them, so each step stands under one of these groups.
func TestTheChangelogGroupsItsStepsByWhoIsAffected(t *testing.T) {
	known := []string{
		"Everybody", "Services", "Several services or sites", "Personal data", "Transaction contexts and the applier",
		"Sinks and reports", "Capture", "MySQL and MariaDB", "A log in PostgreSQL", "Clusters", "Backups and archives",
		"Imports", "Gateways, appends and imports", "The Debian package", "The examples",
	}
	lists := strings.Split(readFile(t, "../CHANGELOG.md"), "\n### Do this\n")[1:]
	require.NotEmpty(t, lists)

	for _, text := range lists {
		steps, _, _ := strings.Cut(text, "\n### ")
		groups := strings.Split(steps, "\n#### ")
		require.Empty(t, strings.TrimSpace(groups[0]), "put each step under a group")
		for _, group := range groups[1:] {
			name, _, _ := strings.Cut(group, "\n")
			require.Contains(t, known, name)
		}
	}
}
