package main

import (
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/testrun"
)

const commandsIntroduction = `# Commands and flags

Look up a command of [a service's executable](#a-services-executable), or of [waltz](#waltz).
This page is generated from their help texts by ` + "`make docs-reference`" + `.

## A service's executable

Every program that calls ` + "`app.Main`" + ` has these commands. This one is named seats.
`

func TestReferenceOfCommands(t *testing.T) {
	const file = "docs/reference/commands.md"
	ofService := helpOfAService(t)
	t.Setenv("TMPDIR", "/tmp") // the default of some flags

	page := commandsIntroduction + helpAsMarkdown(t, ofService) + describeCommand(t, "waltz")
	if os.Getenv("WALTZ_UPDATE") != "" {
		require.NoError(t, os.WriteFile("../../"+file, []byte(page), 0o644))
	}

	require.Contains(t, page, "\n### waltz log read\n")
	require.True(t, page == string(shipped(t, file)), "%s is out of date: run make docs-reference", file)
}

func helpOfAService(t *testing.T) string {
	var examples testrun.Programs
	defer examples.Remove()
	seats, err := examples.Path("./examples/seats")
	require.NoError(t, err)

	text, err := exec.Command(seats, "--help").CombinedOutput()
	require.NoError(t, err, "%s", text)
	return strings.ReplaceAll(string(text), seats, "seats")
}

var (
	commandList = regexp.MustCompile(`(?m)^(?:Available |Additional )?Commands.*:\n((?:  .*\n)+)\n`)
	flagLine    = regexp.MustCompile(`^ +((?:-\w, )?--\S+(?: \S+)?) +(.+)$`)
)

// describeCommand returns the sections of a command, such as "waltz log", and of all commands below it.
func describeCommand(t *testing.T, command string) string {
	args := strings.Fields(command)[1:]
	text, stderr, code := runHere(append(args, "--help"))
	require.Zero(t, code, stderr)

	heading := "##"
	if len(args) > 1 {
		heading = "###"
	}

	var links, below strings.Builder
	for _, list := range commandList.FindAllStringSubmatch(text, -1) {
		for line := range strings.Lines(list[1]) {
			name, summary, _ := strings.Cut(strings.TrimSpace(line), " ")
			full := command + " " + name
			fmt.Fprintf(&links, "- [%s](#%s): %s\n", full, strings.ReplaceAll(full, " ", "-"), escapeMarkdown(summary))
			below.WriteString(describeCommand(t, full))
		}
	}

	section := "\n" + heading + " " + command + "\n" + helpAsMarkdown(t, commandList.ReplaceAllString(text, ""))
	if links.Len() > 0 {
		section += "\n" + links.String()
	}
	return section + below.String()
}

// helpAsMarkdown returns a help text with a table of its flags. Inherited flags are left to the
// command that defines them.
func helpAsMarkdown(t *testing.T, text string) string {
	text, flags, _ := strings.Cut(text, "\nFlags:\n")
	flags, _, _ = strings.Cut(flags, "\n\n")
	flags = strings.ReplaceAll(flags, "[=true|false]", "") // its bar would end the table's cell

	// Indented lines are aligned for a terminal, so they become code blocks.
	var page strings.Builder
	previous := ""
	for line := range strings.Lines(strings.TrimSpace(text)) {
		line = strings.TrimRight(line, " \n")
		if line != "" && (previous == "" || isIndented(line) != isIndented(previous)) {
			page.WriteString("\n")
		}
		if isIndented(line) {
			page.WriteString("    " + strings.TrimPrefix(line, "  ") + "\n")
		} else if line != "" {
			page.WriteString(escapeMarkdown(line) + "\n")
		}
		previous = line
	}

	header := "\n| flag | meaning |\n| --- | --- |\n"
	for line := range strings.Lines(flags) {
		flag := flagLine.FindStringSubmatch(strings.TrimSuffix(line, "\n"))
		require.NotNil(t, flag, "want a flag and its meaning: %s", line)
		if flag[1] != "-h, --help" {
			fmt.Fprintf(&page, "%s| `%s` | %s |\n", header, flag[1], escapeMarkdown(flag[2]))
			header = ""
		}
	}
	return page.String()
}

func isIndented(line string) bool {
	return strings.HasPrefix(line, " ") || strings.HasPrefix(line, "\t")
}

var markup = regexp.MustCompile(`[\\|<*#$~]`)

// escapeMarkdown keeps Markdown from interpreting plain text.
func escapeMarkdown(text string) string {
	return markup.ReplaceAllString(strings.TrimSpace(text), `\$0`)
}
