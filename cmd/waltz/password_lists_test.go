package main

import (
	"io/fs"
	"os"
	"path"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
)

var (
	functionStart = regexp.MustCompile(`^func (?:\(.*?\) )?(\w+)`)
	// connectingCall finds the calls of the drivers, and of Waltz's two connectors.
	connectingCall = regexp.MustCompile(`\b(pgdial\.Open\w*|(pgx|pgconn)\.Connect\w*|pgxpool\.New\w*|stdlib\.(Open\w*|Get\w*Connector)|` +
		`mysql\.NewConnector|a\.connector)\(|\bsql\.Open\("(pgx|mysql)`)
	passwordAssignment = regexp.MustCompile(`^\s*(\w+\.Passw(?:or)?d(?:, err)? = .[^(\n]*)`)
	settingInManual    = regexp.MustCompile("`([^`=]+)[^`]*`")
)

func TestEveryPlaceThatConnectsHasACaseForPasswords(t *testing.T) {
	covered := []string{
		"torture.execute",  // a run takes too long, so that package has its own test
		"pglog.keysBeside", // it borrows the connections of the log, which has the same address
	}
	for _, kind := range addressKinds {
		covered = append(covered, strings.Fields(kind.covers)...)
	}

	var found []string
	eachLineOfCode(t, ".", func(function, line string) {
		mayCall := strings.Contains(line, ".Open") || strings.Contains(line, ".New") || strings.Contains(line, "onnect") // the pattern is slow
		if mayCall && connectingCall.MatchString(line) {
			found = append(found, function)
		}
	})
	eachCommand(newRoot(), func(cmd *command) {
		cmd.Flags().VisitAll(func(f *flag) {
			if strings.Contains(f.Usage, "postgres://") || strings.Contains(f.Usage, "mysql://") {
				found = append(found, "--"+f.Name)
			}
		})
	})
	for field := range reflect.TypeFor[service.Options]().Fields() {
		if field.Type == reflect.TypeFor[service.Database]() {
			found = append(found, "Options."+field.Name)
		}
	}

	requireSameSet(t, found, covered, "each needs a case in addressKinds")
}

func TestEverySourceOfPasswordsHasACase(t *testing.T) {
	var found, covered []string
	for _, source := range passwordSources {
		covered = append(covered, source.covers...)
	}

	page, err := os.ReadFile("../../docs/services/databases.md")
	require.NoError(t, err)
	_, table, _ := strings.Cut(string(page), "| source | setting |")
	table, _, _ = strings.Cut(table, "\n\n")
	for _, setting := range settingInManual.FindAllStringSubmatch(table, -1) {
		found = append(found, setting[1])
	}

	for _, dir := range []string{"applier", "internal/pglog", "internal/sql"} {
		eachLineOfCode(t, dir, func(_, line string) {
			if assignment := passwordAssignment.FindStringSubmatch(line); assignment != nil {
				found = append(found, assignment[1])
			}
		})
	}

	requireSameSet(t, found, covered, "each needs a case in passwordSources")
}

func requireSameSet(t *testing.T, a, b []string, advice string) {
	t.Helper()
	slices.Sort(a)
	slices.Sort(b)
	require.ElementsMatch(t, slices.Compact(a), slices.Compact(b), advice)
}

// eachLineOfCode visits the product's Go code below a folder. function has the form package.name.
func eachLineOfCode(t *testing.T, dir string, visit func(function, line string)) {
	project := os.DirFS("../..")
	notProduct := []string{".git", "bench", "bin", "dist", "docs", "examples", "internal/test", "scripts", "site"}

	require.NoError(t, fs.WalkDir(project, dir, func(file string, entry fs.DirEntry, err error) error {
		if slices.Contains(notProduct, file) && entry.IsDir() {
			return fs.SkipDir
		}
		if err != nil || path.Ext(file) != ".go" || strings.HasSuffix(file, "_test.go") {
			return err
		}

		code, err := fs.ReadFile(project, file)
		var function string
		for line := range strings.Lines(string(code)) {
			if start := functionStart.FindStringSubmatch(line); start != nil {
				function = path.Base(path.Dir(file)) + "." + start[1]
			}
			if !strings.HasPrefix(strings.TrimSpace(line), "//") {
				visit(function, line)
			}
		}
		return err
	}))
}
