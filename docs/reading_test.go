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
	require.LessOrEqual(t, sum, wordsMax, "move rare cases to pages without a number: %v", words)
}

const changelogFile = "../CHANGELOG.md"

// Users read the whole changelog before an upgrade.
func TestTheChangelogIsShort(t *testing.T) {
	const wordsMax = 2_500
	words := len(strings.Fields(readFile(t, changelogFile)))
	require.LessOrEqual(t, words, wordsMax, "keep the steps, and move their explanations to the manual")
}

// The changelog has three lists for this build's version, and one list for all earlier releases.
func TestTheChangelogHasThisVersionAndEarlierReleases(t *testing.T) {
	headings := regexp.MustCompile(`(?m)^#{2,3} .*`).FindAllString(readFile(t, changelogFile), -1)
	require.NotEmpty(t, headings)

	number := regexp.QuoteMeta(strings.TrimSuffix(version.Number, "-dev"))
	require.Regexp(t, `^## `+number+` \((unreleased|\d{4}-\d\d-\d\d)\)$`, headings[0])
	require.Equal(t, []string{"### Do this", "### Corrected results", "### New", "## Earlier releases"}, headings[1:])
}

// These lines also become the notes of the release on GitHub.
func TestTheChangelogBeginsWithASummary(t *testing.T) {
	opening, _, _ := strings.Cut(readFile(t, changelogFile), "\n### ")
	require.Regexp(t, `(?s)\n## .+\n\*\*What it brings:\*\* .+\n\*\*Who must act:\*\* .+\n\*\*Rollback:\*\* .+`, opening)
}

// Readers skip the steps that don't affect them, so each step stands under one of these groups.
func TestTheChangelogGroupsItsStepsByWhoIsAffected(t *testing.T) {
	known := []string{
		"Everybody", "Services", "Several services or sites", "Personal data", "Transaction contexts and the applier",
		"Sinks and reports", "Capture", "MySQL and MariaDB", "A log in PostgreSQL", "Clusters", "Backups and archives",
		"Imports", "Gateways, appends and imports", "The Debian package", "The examples",
	}
	_, steps, found := strings.Cut(readFile(t, changelogFile), "\n### Do this\n")
	require.True(t, found)
	steps, _, _ = strings.Cut(steps, "\n### ")

	groups := strings.Split(steps, "\n#### ")
	require.Empty(t, strings.TrimSpace(groups[0]), "put each step under a group")
	for _, group := range groups[1:] {
		name, _, _ := strings.Cut(group, "\n")
		require.Contains(t, known, name)
	}
}
