//go:build compat

package compat

import (
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
)

// Every command and flag in a release's help is still accepted, with its values and its default. It
// may be hidden by now.
func TestCommandsAndFlags(t *testing.T) {
	eachBaseline(t, checkFlags, func(t *testing.T, old, now *release) {
		var breaks []string
		for before, after := range map[string]string{old.waltz(t): now.waltz(t), old.ledger(t): now.ledger(t)} {
			pages := helpPages(t, before)
			require.Greater(t, len(pages), 5)
			for command, page := range pages {
				for _, what := range lostFromCommand(t, after, strings.Fields(command), page) {
					breaks = append(breaks, fmt.Sprintf("%s %s: %s", filepath.Base(before), command, what))
				}
			}
		}
		requireNoBreaks(t, old, "command", breaks)
	})
}

var (
	commandList = regexp.MustCompile(`\n(?:Available Commands|Commands .*):\n((?:  .*\n)+)`)
	usageLine   = regexp.MustCompile(`\nUsage:\n  \w+((?: [a-z][a-z-]*)*)\s`)
	flagLine    = regexp.MustCompile(`(?m)^ +(?:(-\w), )?(--[\w-]+)(?: (\w+))?  .*?(?: \(default ([^()]*)\))?$`)
)

// helps has a function for each help page, which runs its command once. Several tests and baselines
// read the same pages.
var helps sync.Map

// helpOf returns the help of a command.
func helpOf(t *testing.T, program string, words []string) (string, error) {
	args := slices.Concat(words, []string{"--help"})
	read := func() (string, error) { return try(patient(t), program, args...) }
	once, _ := helps.LoadOrStore(fmt.Sprint(program, words), sync.OnceValues(read))
	return once.(func() (string, error))()
}

// helpPages returns the help of a command and of all below it, by their words.
func helpPages(t *testing.T, program string, words ...string) map[string]string {
	page, err := helpOf(t, program, words)
	require.NoError(t, err)
	pages := map[string]string{strings.Join(words, " "): page}
	for _, list := range commandList.FindAllStringSubmatch(page, -1) {
		for line := range strings.Lines(list[1]) {
			if name := strings.Fields(line)[0]; name != "help" {
				for command, page := range helpPages(t, program, slices.Concat(words, []string{name})...) {
					pages[command] = page
				}
			}
		}
	}
	return pages
}

// flagHelp is what a help page says of a flag, apart from its meaning.
type flagHelp struct{ short, kind, preset string }

func flagsOn(page string) map[string]flagHelp {
	_, list, _ := strings.Cut(page, "\nFlags:\n")
	flags := map[string]flagHelp{}
	for _, m := range flagLine.FindAllStringSubmatch(list, -1) {
		preset := strings.TrimPrefix(m[4], "[]") // only some types of lists show that they are empty
		if preset == "-1" && strings.Contains(m[0], "(default: ") {
			preset = "" // the text explains this default, and later releases print only that
		}
		flags[m[2]] = flagHelp{m[1], m[3], preset}
	}
	return flags
}

// acceptsAllOf reports whether a flag of one type accepts every value of another type. A text can be
// a number, so a flag may go on to take names, too. It may also become repeatable, if it does not split its value at commas.
func acceptsAllOf(is, was string) bool {
	takesNames := is == "string" && was == "int32" || is == "strings" && was == "int32Slice"
	becameRepeatable := is == "stringArray" && was == "string"
	return is == was || takesNames || becameRepeatable
}

// lostFromCommand returns what a program lacks of an old help page.
func lostFromCommand(t *testing.T, program string, words []string, oldPage string) (lost []string) {
	page, err := helpOf(t, program, words)
	// For a command that it does not know, the program may print the help of the one above.
	if usage := usageLine.FindStringSubmatch(page); err != nil || usage == nil || len(strings.Fields(usage[1])) != len(words) {
		return []string{"removed"}
	}
	before, after := flagsOn(oldPage), flagsOn(page)
	require.Contains(t, before, "--help", "the page can't be read: %s", oldPage)
	for name, was := range before {
		is, listed := after[name]
		if !listed {
			args := slices.Concat(words, []string{"--help", name + "=1"})
			if _, err := try(patient(t), program, args...); err != nil && strings.Contains(err.Error(), "unknown flag") {
				lost = append(lost, name+" removed")
			}
		} else if !acceptsAllOf(is.kind, was.kind) || was.preset != is.preset || was.short != "" && was.short != is.short {
			lost = append(lost, fmt.Sprintf("%s changed from %+v to %+v", name, was, is))
		}
	}
	return lost
}
