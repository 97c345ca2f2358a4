package archtest

import (
	"bytes"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/test/testrun"
)

func TestPackageNamesSayWhatTheyAreAbout(t *testing.T) {
	empty := []string{"util", "utils", "common", "types", "helper", "helpers", "misc", "base", "shared"}
	for _, p := range project(t).own {
		if slices.Contains(empty, path.Base(p.ImportPath)) {
			t.Errorf("package %s: the name %q says nothing about its content: choose one that does", p.shortPath(), path.Base(p.ImportPath))
		}
	}
}

var interfaceName = regexp.MustCompile(`^I[A-Z][a-z]`)

func TestInterfacesHaveNoPrefix(t *testing.T) {
	eachFile(t, false, func(file string, f *ast.File, fset *token.FileSet) {
		ast.Inspect(f, func(n ast.Node) bool {
			spec, ok := n.(*ast.TypeSpec)
			if !ok {
				return true
			}
			if _, iface := spec.Type.(*ast.InterfaceType); iface && interfaceName.MatchString(spec.Name.Name) {
				t.Errorf("%s: interface %s: no I prefix", fset.Position(spec.Pos()), spec.Name.Name)
			}
			return true
		})
	})
}

var skips = regexp.MustCompile(`^(t|b|tb|f)\.Skip(f|Now)?$`)

// Tests must not skip, and must wait for conditions instead of sleeping. There are two
// exceptions. In packages that use testing/synctest, tests may sleep, because the time is
// virtual. Functions with a *rapid.T may skip, because that skips only one set of random
// values.
func TestTestsNeitherSkipNorSleep(t *testing.T) {
	bubbles := map[string]bool{}
	eachFile(t, true, func(file string, f *ast.File, _ *token.FileSet) {
		if slices.ContainsFunc(f.Imports, func(i *ast.ImportSpec) bool { return i.Path.Value == `"testing/synctest"` }) {
			bubbles[filepath.Dir(file)] = true
		}
	})
	eachFile(t, true, func(file string, f *ast.File, fset *token.FileSet) {
		if !strings.HasSuffix(file, "_test.go") {
			return
		}
		var inspect func(n ast.Node, rapid bool)
		inspect = func(n ast.Node, rapid bool) {
			ast.Inspect(n, func(n ast.Node) bool {
				switch n := n.(type) {
				case *ast.FuncLit:
					inspect(n.Body, rapid || takesRapid(n.Type))
					return false
				case *ast.FuncDecl:
					if n.Body != nil {
						inspect(n.Body, takesRapid(n.Type))
					}
					return false
				case *ast.SelectorExpr:
					switch name := selector(n); {
					case name == "time.Sleep" && !bubbles[filepath.Dir(file)]:
						t.Errorf("%s: time.Sleep in a test: wait for a condition instead", fset.Position(n.Pos()))
					case skips.MatchString(name) && !rapid:
						t.Errorf("%s: %s: fail instead of skipping", fset.Position(n.Pos()), name)
					}
				}
				return true
			})
		}
		inspect(f, false)
	})
}

func selector(e *ast.SelectorExpr) string {
	if x, ok := e.X.(*ast.Ident); ok {
		return x.Name + "." + e.Sel.Name
	}
	return e.Sel.Name
}

// takesRapid reports whether a function has a *rapid.T parameter.
func takesRapid(f *ast.FuncType) bool {
	return slices.ContainsFunc(f.Params.List, func(p *ast.Field) bool {
		star, ok := p.Type.(*ast.StarExpr)
		if !ok {
			return false
		}
		sel, ok := star.X.(*ast.SelectorExpr)
		return ok && selector(sel) == "rapid.T"
	})
}

// Published files must not contain paths or addresses of the machine on which they were
// written.
func TestNoFileNamesAMachine(t *testing.T) {
	// The texts are split in two, so that this file itself passes.
	places := regexp.MustCompile(`(^|[\s"'=(])(/wo` + `rk/|/ro` + `ot/|/ho` + `me/[a-z])|GOPR` + `OXY=|proxy\.gol` + `ang\.org|deb\.deb` + `ian\.org|registry\.npm`)
	// Every match contains one of these. To look for them first saves most of the time.
	words := []string{"/wo" + "rk/", "/ro" + "ot/", "/ho" + "me/", "GOPR" + "OXY=", "proxy.gol" + "ang.org", "deb.deb" + "ian.org", "registry." + "npm"}
	for _, file := range tracked(t) {
		text, err := os.ReadFile(filepath.Join(root, file))
		if os.IsNotExist(err) || bytes.IndexByte(text, 0) >= 0 {
			continue // the file was removed in the work tree, or is not a text file
		}
		require.NoError(t, err)
		if !slices.ContainsFunc(words, func(word string) bool { return bytes.Contains(text, []byte(word)) }) {
			continue
		}
		// A folder that is found at run time names no machine.
		text = bytes.ReplaceAll(text, []byte(`"GOPR`+`OXY=file://" + `), nil)
		for i, line := range bytes.Split(text, []byte("\n")) {
			if m := places.Find(line); m != nil {
				t.Errorf("%s:%d names %q", file, i+1, m)
			}
		}
	}
}

// tracked returns all files that are in Git.
func tracked(t *testing.T) []string {
	t.Helper()
	testrun.NeedsBuildTools(t)
	cmd := exec.Command("git", "ls-files")
	cmd.Dir = root
	out, err := cmd.Output()
	require.NoError(t, err, "git ls-files")
	return strings.Fields(string(out))
}

// eachFile parses every Go file of the module, except generated ones, and calls visit
// with it.
func eachFile(t *testing.T, tests bool, visit func(file string, f *ast.File, fset *token.FileSet)) {
	t.Helper()
	for _, p := range project(t).own {
		for _, file := range p.files(tests) {
			fset := token.NewFileSet()
			f, err := parser.ParseFile(fset, file, nil, parser.ParseComments|parser.SkipObjectResolution)
			require.NoError(t, err)
			if !ast.IsGenerated(f) {
				visit(file, f, fset)
			}
		}
	}
}
