package main

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/testrun"
)

const commandsIntroduction = `# Commands and flags

Look up a command of [a service's executable](#a-services-executable), or of [waltz](#waltz). Flags that several commands of waltz have are described once, under [Shared flags](#shared-flags).
This page is generated from their help texts by ` + "`make docs-reference`" + `.

## A service's executable

Every program that calls ` + "`app.Main`" + ` has these commands. This one is named seats.
`

const sharedFlagsIntroduction = `
## Shared flags

A flag is listed once for each of its meanings. Each command links to the meaning that it has.

`

// destinationLink stands for the paragraph on folders and S3 that many commands have.
const destinationLink = `
See [Destinations](../operating/backup.md#destinations) for addresses and credentials.
`

func TestReferenceOfCommands(t *testing.T) {
	const file = "docs/reference/commands.md"
	ofService, flagsOfService := cutFlags(t, helpOfAService(t))
	t.Setenv("TMPDIR", "/tmp") // the default of some flags
	commands := readCommands(t, "waltz", "")
	shared := findSharedFlags(commands)

	page := commandsIntroduction + textAsMarkdown(ofService) + describeFlags(flagsOfService, nil)
	for _, c := range commands {
		page += c.section(shared)
	}
	page += shared.section()
	if os.Getenv("WALTZ_UPDATE") != "" {
		require.NoError(t, os.WriteFile("../../"+file, []byte(page), 0o644))
	}

	require.Contains(t, page, "\n### waltz log read\n")
	require.Equal(t, 1, strings.Count(page, "`--tls-cert string`"))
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

// commandHelp is the help text of a command, in its parts.
type commandHelp struct {
	name        string // such as "waltz log read"
	summary     string // the line in its parent's help
	text        string
	usage       string
	examples    string
	flags       []flagHelp
	subcommands []commandHelp
}

type flagHelp struct{ name, meaning string }

var (
	commandList = regexp.MustCompile(`(?m)^(?:Available |Additional )?Commands.*:\n((?:  .*\n)+)\n`)
	flagLine    = regexp.MustCompile(`^ +((?:-\w, )?--\S+(?: \S+)?) +(.+)$`)
	longFlag    = regexp.MustCompile(`--[\w-]+`)
)

// readCommands returns the help of a command, such as "waltz log", and then that of all commands below it.
func readCommands(t *testing.T, name, summary string) []commandHelp {
	help, stderr, code := runHere(append(strings.Fields(name)[1:], "--help"))
	require.Zero(t, code, stderr)

	c := commandHelp{name: name, summary: strings.TrimSpace(summary)}
	c.text, c.flags = cutFlags(t, commandList.ReplaceAllString(help, ""))
	c.text, c.examples, _ = strings.Cut(c.text, "\nExamples:\n")
	c.text, c.usage, _ = strings.Cut(c.text, "\nUsage:\n")

	var below []commandHelp
	for _, list := range commandList.FindAllStringSubmatch(help, -1) {
		for line := range strings.Lines(list[1]) {
			word, summary, _ := strings.Cut(strings.TrimSpace(line), " ")
			family := readCommands(t, name+" "+word, summary)
			c.subcommands = append(c.subcommands, family[0])
			below = append(below, family...)
		}
	}
	return append([]commandHelp{c}, below...)
}

// cutFlags divides a help text before its flags. Inherited flags are left to the command that defines them.
func cutFlags(t *testing.T, help string) (text string, flags []flagHelp) {
	text, list, _ := strings.Cut(help, "\nFlags:\n")
	list, _, _ = strings.Cut(list, "\n\n")
	list = strings.ReplaceAll(list, "[=true|false]", "")

	for line := range strings.Lines(list) {
		found := flagLine.FindStringSubmatch(strings.TrimSuffix(line, "\n"))
		require.NotNil(t, found, "want a flag and its meaning: %s", line)
		if found[1] != "-h, --help" {
			flags = append(flags, flagHelp{name: found[1], meaning: found[2]})
		}
	}
	return text, flags
}

func (c commandHelp) section(shared sharedFlags) string {
	if c.isOnlyListed() {
		return c.heading() + c.listing()
	}
	return c.heading() + c.description() + describeFlags(c.flags, shared) + c.index()
}

// isOnlyListed reports whether the page leaves a command's details to its help. Those commands measure or
// test Waltz itself, or set up a shell, so nobody needs them to operate a log.
func (c commandHelp) isOnlyListed() bool {
	return c.name == "waltz torture" || strings.HasPrefix(c.name, "waltz bench ") || strings.HasPrefix(c.name, "waltz completion ")
}

// listing returns a command's summary, and the names of its flags.
func (c commandHelp) listing() string {
	var names []string
	for _, f := range c.flags {
		names = append(names, "`"+f.longName()+"`")
	}
	return "\n" + escapeMarkdown(c.summary) + ". `--help` has the details.\n\nFlags: " + strings.Join(names, ", ") + "\n"
}

func (c commandHelp) heading() string {
	if strings.Count(c.name, " ") > 1 {
		return "\n### " + c.name + "\n"
	}
	return "\n## " + c.name + "\n"
}

// description returns what a command does, with its arguments and examples.
func (c commandHelp) description() string {
	addresses := strings.NewReplacer(textAsMarkdown(destinationHelp), destinationLink, textAsMarkdown(archiveHelp), destinationLink)
	description := addresses.Replace(textAsMarkdown(c.text))
	if len(c.subcommands) > 0 {
		return description // its examples are those of its subcommands
	}
	if usage := strings.TrimSuffix(strings.TrimSpace(c.usage), " [flags]"); usage != c.name {
		description += "\nUsage: `" + usage + "`\n"
	}
	return description + textAsMarkdown("Examples:\n"+c.examples)
}

// index returns the links to the subcommands. Only those of waltz itself have a summary, because the
// sections of a group follow it at once.
func (c commandHelp) index() string {
	var list string
	var links []string
	for _, sub := range c.subcommands {
		link := fmt.Sprintf("[%s](#%s)", strings.TrimPrefix(sub.name, c.name+" "), strings.ReplaceAll(sub.name, " ", "-"))
		list += "- " + link + ": " + escapeMarkdown(sub.summary) + "\n"
		links = append(links, link)
	}

	switch {
	case c.name == "waltz":
		return "\nCommands:\n\n" + list
	case len(links) > 0:
		return "\nCommands: " + strings.Join(links, ", ") + "\n"
	}
	return ""
}

// sharedFlags has the anchor of each flag that several commands have with the same meaning.
type sharedFlags map[flagHelp]string

func findSharedFlags(commands []commandHelp) sharedFlags {
	shared := sharedFlags{}
	uses := map[flagHelp]int{}
	meanings := map[string]int{}
	for _, c := range commands {
		if c.isOnlyListed() {
			continue
		}
		for _, f := range c.flags {
			uses[f]++
			if uses[f] == 2 {
				meanings[f.longName()]++
				shared[f] = fmt.Sprintf("flag%s-%d", f.longName(), meanings[f.longName()])
			}
		}
	}
	return shared
}

func (s sharedFlags) section() string {
	byName := func(a, b flagHelp) int { return cmp.Or(cmp.Compare(a.name, b.name), cmp.Compare(s[a], s[b])) }
	section := sharedFlagsIntroduction
	for _, f := range slices.SortedFunc(maps.Keys(s), byName) {
		section += fmt.Sprintf("- <a id=%q></a>%s\n", s[f], f.markdown())
	}
	return section
}

// describeFlags returns a list of a command's own flags, and links to those that it shares.
func describeFlags(flags []flagHelp, shared sharedFlags) string {
	var own, links []string
	for _, f := range flags {
		if anchor, found := shared[f]; found {
			links = append(links, fmt.Sprintf("[`%s`](#%s)", f.longName(), anchor))
		} else {
			own = append(own, "- "+f.markdown()+"\n")
		}
	}

	var text string
	if len(own) > 0 {
		text += "\nFlags:\n\n" + strings.Join(own, "")
	}
	if len(links) > 0 {
		text += "\nShared flags: " + strings.Join(links, ", ") + "\n"
	}
	return text
}

func (f flagHelp) longName() string {
	return longFlag.FindString(f.name)
}

func (f flagHelp) markdown() string {
	return "`" + f.name + "`: " + escapeMarkdown(f.meaning)
}

// textAsMarkdown returns the paragraphs of a help text. Indented lines are aligned for a terminal, so they
// become code blocks.
func textAsMarkdown(text string) string {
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
