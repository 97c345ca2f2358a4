package archtest

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// Users search the manual for what a message has told them to use. The test reads every string
// literal of the product, so it does not see a name that is put together at run time.
func TestTheManualHasWhatMessagesRecommend(t *testing.T) {
	m := readManual(t)

	for _, file := range productSources(t) {
		for _, l := range stringLiterals(t, file) {
			for _, name := range m.lacks(l.text) {
				t.Errorf("%s names %q, which the manual lacks: explain it there, or correct the message. "+
					"If it is nothing of Waltz, add it to notRemedies", l.position, name)
			}
		}
	}
}

func TestRemediesAreFoundInMessages(t *testing.T) {
	m := newManual("Set `Options.AdmitAll`, `--follow`, `WALTZ_DB` or `log-key`.\n## waltz status\n## waltz sink\n### waltz sink run\n")

	for message, want := range map[string][]string{
		"set Options.AdmitAll, or pass --follow":     nil,
		"run waltz status for the remedy":            nil,
		"run waltz sink run with WALTZ_DB":           nil,
		"add log-key=7 to the address":               nil,
		"BatchMax is %d: want at least 1":            nil,
		"SELECT 1 WHERE mode = 'ExclusiveLock'":      nil,
		"name the field in OptionalFields":           {"OptionalFields"},
		"Mode is %d: want ModeRace":                  {"ModeRace"},
		"raise Options.Fence, or use service.Ignore": {"Fence", "Ignore"},
		"pass --fol or --follow-all":                 {"--fol", "--follow-all"},
		"set WALTZ_SITE":                             {"WALTZ_SITE"},
		"add owner=last, and raise pool_total_conns": {"owner", "pool_total_conns"},
		"run waltz sink rebuild, then waltz resume":  {"waltz sink rebuild", "waltz resume"},
	} {
		require.ElementsMatch(t, want, m.lacks(message), message)
	}
}

// remedyForms are the ways in which a message names something that users can set or call. The
// first group of each is the name.
var remedyForms = []*regexp.Regexp{
	// a flag
	regexp.MustCompile(`(?:^|[^\w-])(--[a-z][\w-]*\w)`),
	// an environment variable
	regexp.MustCompile(`\b(WALTZ_[A-Z_]*[A-Z])\b`),
	// a Go name of several words, unless it is a string in SQL
	regexp.MustCompile(`(?:^|[^\w'%\\])([A-Z][a-z]+(?:[A-Z][a-z]*)+)\b`),
	// a Go name of one word, after its package or struct
	regexp.MustCompile(`\b(?:\w*Options|app|applier|personal|service|sinks|txcontext|waltz)\.([A-Z][a-z]+)\b`),
	// a parameter of an address
	regexp.MustCompile(`(?:^|[ ?&])([a-z][a-z_-]+)=[\w%]`),
	// a parameter, or a key of a file, after an imperative
	regexp.MustCompile(`\b(?:[Aa]dd|[Ll]ower|[Rr]aise|[Rr]emove|[Ss]et|[Uu]se|[Ww]rite) ([a-z]+(?:_[a-z]+)+)\b`),
}

var (
	// invalidOption matches an option whose value a message refuses. The user knows that option already.
	invalidOption = regexp.MustCompile(`(^|: )[A-Z][\w.]* (is|has) (%|nil|set|not )|^[A-Z]\w*: %`)

	waltzCommand   = regexp.MustCompile(`(?:^|[^\w/.-])(waltz [a-z][a-z-]*)( [a-z][a-z'-]*)?`)
	commandHeading = regexp.MustCompile(`(?m)^#+ (waltz .+)$`)
	manualWord     = regexp.MustCompile(`[\w-]+`)
)

// notRemedies look like options or commands of Waltz, but are not.
var notRemedies = []string{
	// flags of supabase and of unshare
	"--experimental", "--map-root-user", "--mount", "--propagation",
	// a flag that has gone, whose message says to delete it
	"--edition",
	// words of SQL, HTTP, database/sql and S3
	"DateStyle", "InnoDB", "charset", "RawBytes", "AccessDenied", "ExpiredToken", "RequestError",
	// annotations of goose
	"StatementBegin", "StatementEnd",
	// names of locks, of sessions, and of the purposes of keys
	"waltz capture", "waltz import", "waltz personal", "waltz ticket",
	// sentences about a command
	"waltz of", "waltz reaction can't",
}

// manual has what a reader can find in the pages for users.
type manual struct {
	words    map[string]bool
	commands map[string]bool // those with a section in the reference
	groups   map[string]bool // commands that have subcommands
}

// readManual reads the README and docs. The changelog and the internals are not the manual.
func readManual(t *testing.T) manual {
	t.Helper()
	var text strings.Builder
	text.WriteString(readPage(t, "README.md"))
	for _, page := range filesBelow(t, "docs", "internals") {
		if strings.HasSuffix(page, ".md") {
			text.WriteString(readPage(t, page))
		}
	}

	m := newManual(text.String())
	require.True(t, m.commands["waltz sink run"], "the reference of commands has changed its headings")
	return m
}

func newManual(text string) manual {
	m := manual{words: map[string]bool{}, commands: map[string]bool{}, groups: map[string]bool{}}
	for _, word := range manualWord.FindAllString(text, -1) {
		m.words[word] = true
	}
	for _, heading := range commandHeading.FindAllStringSubmatch(text, -1) {
		command := heading[1]
		m.commands[command] = true
		m.groups[command[:strings.LastIndex(command, " ")]] = true
	}
	return m
}

// lacks returns the options, flags and commands that a message names, and the manual does not.
func (m manual) lacks(message string) []string {
	var lacking []string
	message = invalidOption.ReplaceAllString(message, " ")
	for _, form := range remedyForms {
		for _, found := range form.FindAllStringSubmatch(message, -1) {
			if name := found[1]; !m.words[name] {
				lacking = append(lacking, name)
			}
		}
	}

	for _, found := range waltzCommand.FindAllStringSubmatch(message, -1) {
		command := found[1]
		if m.groups[command] {
			command += found[2] // after other commands, the sentence continues
		}
		if !m.commands[command] {
			lacking = append(lacking, command)
		}
	}
	return slices.DeleteFunc(lacking, func(name string) bool { return slices.Contains(notRemedies, name) })
}

// productSources returns the Go files of the libraries and of the command waltz, without tests,
// their helpers and generated code.
func productSources(t *testing.T) []string {
	t.Helper()
	files := filesBelow(t, ".", ".*", "*test", "testdata", "bin", "dist", "site", "examples", "scripts", "tools", "proto")
	files = slices.DeleteFunc(files, func(file string) bool {
		isSource := strings.HasSuffix(file, ".go") && !strings.HasSuffix(file, "_test.go")
		return !isSource || strings.HasPrefix(file, "bench/")
	})
	require.Contains(t, files, "applier/service/options.go")
	return files
}

// filesBelow returns the files below a folder of the module. It skips folders whose names match a
// pattern. Unlike tracked, it needs no Git, so it also works in the quick tests.
func filesBelow(t *testing.T, folder string, skipped ...string) []string {
	t.Helper()
	var files []string
	err := fs.WalkDir(os.DirFS(root), folder, func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case !entry.IsDir():
			files = append(files, name)
		case name != folder && matches(entry.Name(), skipped):
			return fs.SkipDir
		}
		return nil
	})
	require.NoError(t, err)
	return files
}

type stringLiteral struct {
	position token.Position
	text     string
}

// stringLiterals returns the strings of a file that can be a message or a part of one: those with
// several words, and flags.
func stringLiterals(t *testing.T, file string) []stringLiteral {
	t.Helper()
	positions := token.NewFileSet()
	f, err := parser.ParseFile(positions, file, readPage(t, file), parser.SkipObjectResolution)
	require.NoError(t, err)

	var all []stringLiteral
	for n := range ast.Preorder(f) {
		l, is := n.(*ast.BasicLit)
		if !is || l.Kind != token.STRING {
			continue
		}
		text, err := strconv.Unquote(l.Value)
		require.NoError(t, err)
		if strings.Contains(text, " ") || strings.HasPrefix(text, "--") {
			all = append(all, stringLiteral{positions.Position(l.Pos()), text})
		}
	}
	return all
}
