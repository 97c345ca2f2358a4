package docs

import (
	"errors"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/goccy/go-yaml"
	"github.com/stretchr/testify/require"
)

// breaksFile lists the intended breaks, and describes their fields.
const breaksFile = "testdata/breaks.yaml"

// intendedBreak is an upgrade step of the changelog, with the edits that a user makes to take it.
type intendedBreak struct {
	Step  string
	Edits []edit
}

type edit struct {
	Files   []string
	Find    string
	Replace string
}

// parseBreaks refuses a break whose step is not in the changelog's first section, which belongs to this build.
func parseBreaks(text, changelog string) ([]intendedBreak, error) {
	var breaks []intendedBreak
	if err := yaml.UnmarshalWithOptions([]byte(text), &breaks, yaml.Strict()); err != nil {
		return nil, err
	}

	_, section, _ := strings.Cut(changelog, "\n## ")
	section, _, _ = strings.Cut(section, "\n## ")
	_, steps, _ := strings.Cut(section, "\n### Do this\n")
	steps, _, _ = strings.Cut(steps, "\n### ")
	for _, b := range breaks {
		if oneLine(b.Step) == "" || len(b.Edits) == 0 {
			return nil, errors.New("each break needs a step and edits")
		}
		if !strings.Contains(oneLine(steps), oneLine(b.Step)) {
			return nil, fmt.Errorf(`the step %q is not under "Do this" in the changelog's first section`, b.Step)
		}
	}
	return breaks, nil
}

func oneLine(text string) string { return strings.Join(strings.Fields(text), " ") }

// upgrade takes the steps in files, which has the text of each path.
func upgrade(files map[string]string, breaks []intendedBreak) error {
	for _, b := range breaks {
		for _, e := range b.Edits {
			if err := e.apply(files); err != nil {
				return fmt.Errorf("the step %q: %w", b.Step, err)
			}
		}
	}
	return nil
}

func (e edit) apply(files map[string]string) error {
	find, err := regexp.Compile(e.Find)
	if err != nil {
		return err
	}
	changed := false
	for file, text := range files {
		if e.covers(file) {
			files[file] = find.ReplaceAllString(text, e.Replace)
			changed = changed || files[file] != text
		}
	}
	if !changed {
		return fmt.Errorf("the edit of %#q changes nothing in %q", e.Find, e.Files)
	}
	return nil
}

func (e edit) covers(file string) bool {
	return slices.ContainsFunc(e.Files, func(pattern string) bool {
		byPath, _ := path.Match(pattern, file)
		byName, _ := path.Match(pattern, path.Base(file))
		return byPath || byName
	})
}

func TestEachIntendedBreakHasItsStepInTheChangelog(t *testing.T) {
	_, err := parseBreaks(readFile(t, breaksFile), readFile(t, "../CHANGELOG.md"))
	require.NoError(t, err, breaksFile)
}

const changelogWithBreaks = `# Changelog
## 0.2.0 (unreleased)
### Do this
- Delete the edition.
- Name the request
  of each key.
### New
- A console.
## 0.1.0 (2026-11-21)
### Do this
- Build with Go.
`

func TestABreakEditsTheFilesThatItNames(t *testing.T) {
	breaks, err := parseBreaks(`
- step: Delete the edition.
  edits:
    - {files: ["*.go", README.md], find: ', Edition: 2', replace: ''}
    - {files: ["docs/*.md"], find: ' --edition 2\b', replace: ''}
- step: Name the request of each key.
  edits:
    - {files: ["*.go"], find: 'Work\{Key: (\w+)\.ID', replace: '${0}, Request: ${1}'}
`, changelogWithBreaks)
	require.NoError(t, err)
	files := map[string]string{
		"README.md":          `Options{Name: "a", Edition: 2} --edition 2`,
		"docs/backup.md":     "waltz backup run --edition 2 --to backup",
		"examples/a/main.go": `Options{Name: "a", Edition: 2}; Work{Key: order.ID}; Work{Key: sale.ID}`,
	}

	require.NoError(t, upgrade(files, breaks))
	require.Equal(t, map[string]string{
		"README.md":          `Options{Name: "a"} --edition 2`,
		"docs/backup.md":     "waltz backup run --to backup",
		"examples/a/main.go": `Options{Name: "a"}; Work{Key: order.ID, Request: order}; Work{Key: sale.ID, Request: sale}`,
	}, files)
	require.ErrorContains(t, upgrade(files, breaks), "changes nothing")
}

func TestABreakNeedsEditsAndAStepOfThisVersion(t *testing.T) {
	for entry, want := range map[string]string{
		`{step: Build with Go., edits: [{find: a}]}`:      "is not under",
		`{step: A console., edits: [{find: a}]}`:          "is not under",
		`{edits: [{find: a}]}`:                            "needs a step and edits",
		`{step: Delete the edition.}`:                     "needs a step and edits",
		`{step: Delete the edition., edits: [{with: a}]}`: "unknown field",
	} {
		_, err := parseBreaks("- "+entry, changelogWithBreaks)
		require.ErrorContains(t, err, want, entry)
	}
}
