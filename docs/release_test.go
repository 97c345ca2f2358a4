//go:build compat

package docs

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/testrun"
)

// The pages and examples of the last release work with today's library and today's waltz, once the steps
// of the intended breaks are taken.
//
// The test works in a copy of the checkout that has those files instead of today's. With the flags of
// scripts/go-flags.sh, the build cache serves that copy, too.
func TestTheLastReleasesProgramsWork(t *testing.T) {
	breaks, err := parseBreaks(readFile(t, breaksFile), readFile(t, "../CHANGELOG.md"))
	require.NoError(t, err, breaksFile)
	release, err := testrun.ReleaseSource(testrun.LastRelease)
	require.NoError(t, err)
	root := copyLibrary(t)

	t.Chdir(filepath.Join(release, "docs"))
	listedTests := listedTests(t)
	files := documentedFiles(t, release, listedTests)
	require.NoError(t, upgrade(files, breaks), breaksFile)
	for file, text := range files {
		file = filepath.Join(root, file)
		require.NoError(t, os.MkdirAll(filepath.Dir(file), 0o700))
		require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
	}

	t.Chdir(filepath.Join(root, "docs"))
	t.Run("examples", compileExamples)
	t.Run("listings", func(t *testing.T) { compileTests(t, listedTests) })
	t.Run("commands", func(t *testing.T) {
		install(t, "./cmd/waltz", "./examples/ledger")
		testWithSequels(t, pages(t), sequelsOfTheLastRelease)
	})
}

var sequelsOfTheLastRelease = map[string]string{
	"sinks/tutorial.md":                "sinks/versions.md",
	"production/running.md":            "production/backup-and-restore.md",
	"production/backup-and-restore.md": "runbooks/log-lost.md",
}

// copyLibrary copies the checkout without its pages, its examples and what make writes, and returns the folder.
func copyLibrary(t *testing.T) string {
	root := t.TempDir()
	entries, err := os.ReadDir("..")
	require.NoError(t, err)
	r := newReader(t)
	for _, entry := range entries {
		name := entry.Name()
		if name[0] != '.' && !slices.Contains([]string{"README.md", "docs", "examples", "bin", "dist", "site"}, name) {
			r.inCheckout("cp", "-R", name, root)
		}
	}
	return root
}

// listedTests returns the test files that the pages show parts of. It leaves out those that import an
// internal package, because no user has such a file.
func listedTests(t *testing.T) []string {
	var files []string
	for _, page := range pages(t) {
		for _, e := range events(t, page) {
			if len(e.directive) == 2 && e.directive[0] == "from" && strings.HasSuffix(e.directive[1], "_test.go") {
				files = append(files, e.directive[1])
			}
		}
	}
	slices.Sort(files)
	return slices.DeleteFunc(slices.Compact(files), func(file string) bool {
		return strings.Contains(readFile(t, filepath.Join("..", file)), `"`+module+"/internal/")
	})
}

// documentedFiles returns the text of a release's pages, examples and listed tests, by path.
func documentedFiles(t *testing.T, release string, listedTests []string) map[string]string {
	files := map[string]string{}
	require.NoError(t, fs.WalkDir(os.DirFS(release), ".", func(file string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		isPage := file == "README.md" || strings.HasPrefix(file, "docs/") && strings.HasSuffix(file, ".md")
		if isPage || strings.HasPrefix(file, "examples/") || slices.Contains(listedTests, file) {
			files[file] = readFile(t, filepath.Join(release, file))
		}
		return nil
	}))
	return files
}

// compileExamples compiles the examples for each database, and links none.
func compileExamples(t *testing.T) {
	r := newReader(t)
	for _, tag := range []string{"", "postgres", "mysql"} {
		compiled := r.inCheckout("go", "list", "-export", "-tags="+tag, "./examples/...")
		require.Contains(t, compiled, module+"/examples/stock")
	}

	// This example is a module of its own. In a workspace, it shares the compiled library.
	r.env = []string{"GOWORK=" + filepath.Join(t.TempDir(), "go.work")}
	r.inCheckout("go", "work", "init", ".", "examples/broker")
	r.inCheckout("go", "list", "-export", "./examples/broker")
}

// missingHelper matches the compiler's headings, and its error for a name that another test file declares.
// A name of the library would have its package in front.
var missingHelper = regexp.MustCompile(`(?m)^# .*|^\S+_test\.go:\d+:\d+: undefined: \w+$`)

// compileTests compiles test files without the other tests of their folders, and links none.
func compileTests(t *testing.T, files []string) {
	require.NotEmpty(t, files)
	byFolder := map[string][]string{}
	for _, file := range files {
		byFolder[filepath.Dir(file)] = append(byFolder[filepath.Dir(file)], file)
	}

	r := newReader(t)
	for folder, files := range byFolder {
		if strings.HasPrefix(folder, "examples/") { // These tests may be a part of the example's package.
			program := r.inCheckout("go", "list", "-f", "{{range .GoFiles}}"+folder+"/{{.}} {{end}}", "./"+folder)
			files = append(files, strings.Fields(program)...)
		}
		list := []string{"list", "-e", "-export", "-test", "-deps", "-gcflags=-e", "-f", "{{with .Error}}{{.Err}}{{end}}"}
		failures := r.inCheckout("go", append(list, files...)...)
		assert.Empty(t, oneLine(missingHelper.ReplaceAllString(failures, "")), folder)
	}
}
