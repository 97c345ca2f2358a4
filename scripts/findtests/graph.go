package main

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"
)

const (
	module  = "github.com/waltz-log/waltz/"
	testrun = "internal/test/testrun"
)

// symbol is a function, a variable or a constant of the package in a folder. The name of a method
// begins with a dot.
type symbol struct{ pkg, name string }

// graph says who uses what. It knows names and no types, so it may find a use too many.
type graph struct {
	users map[symbol][]symbol
	tests []symbol
}

var testName = regexp.MustCompile(`^(Test|Fuzz|Example)`)

// testsOf returns the tests of a step. It fails if something asks for the step, and no test is
// found that would run it.
func (g *graph) testsOf(step string) (all []symbol, err error) {
	asking := g.users[symbol{testrun, step}]
	if len(asking) == 0 {
		return nil, fmt.Errorf("no test uses testrun.%s", step)
	}

	runnable := map[symbol]bool{}
	for _, test := range g.tests {
		runnable[test] = true
		runnable[symbol{test.pkg, "TestMain"}] = true
	}

	reached := map[symbol]bool{}
	for _, s := range asking {
		if !g.reach(s, map[symbol]bool{}, runnable) {
			return nil, fmt.Errorf("%s in %s asks for the step %s, but no test of this module uses it by name", s.name, s.pkg, step)
		}
		g.reach(s, reached, nil)
	}

	for _, test := range g.tests {
		if reached[test] || reached[symbol{test.pkg, "TestMain"}] {
			all = append(all, test)
		}
	}
	return all, nil
}

// reach marks a symbol and its direct and indirect users. It stops early, and returns true, at one of the goals.
func (g *graph) reach(s symbol, reached, goals map[symbol]bool) bool {
	if reached[s] {
		return false
	}
	reached[s] = true

	return goals[s] || slices.ContainsFunc(g.users[s], func(user symbol) bool { return g.reach(user, reached, goals) })
}

// read parses all Go files below the root of the module.
func read(root fs.FS) (*graph, error) {
	g := &graph{users: map[symbol][]symbol{}}
	return g, fs.WalkDir(root, ".", func(dir string, d fs.DirEntry, err error) error {
		if err != nil || !d.IsDir() {
			return err
		}
		if d.Name() == "testdata" || dir != "." && strings.ContainsAny(d.Name()[:1], "._") {
			return fs.SkipDir
		}
		return g.readPackage(root, dir)
	})
}

func (g *graph) readPackage(root fs.FS, pkg string) error {
	pattern := "*.go"
	if pkg == testrun {
		pattern = "*_test.go" // its other files declare the marks, and don't use them
	}
	names, err := fs.Glob(root, path.Join(pkg, pattern))
	if err != nil {
		return err
	}
	var files []*ast.File
	imports := map[string][]string{".": {pkg}} // folders by the name in any file; "." has all of them
	for _, name := range names {
		text, err := fs.ReadFile(root, name)
		if err != nil {
			return err
		}
		f, err := parser.ParseFile(token.NewFileSet(), name, text, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		files = append(files, f)
		for _, spec := range f.Imports {
			dir, own := strings.CutPrefix(strings.Trim(spec.Path.Value, `"`), module)
			as := path.Base(dir)
			if spec.Name != nil {
				as = spec.Name.Name
			}
			if own && !slices.Contains(imports[as], dir) {
				imports[as], imports["."] = append(imports[as], dir), append(imports["."], dir)
			}
		}
	}
	for i, f := range files {
		hasTests := strings.HasSuffix(names[i], "_test.go") && !inOtherModule(root, pkg)
		ast.Inspect(f, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.FuncDecl:
				s := symbol{pkg, n.Name.Name}
				if n.Recv != nil {
					s.name = "." + s.name
				}
				if hasTests && testName.MatchString(s.name) && s.name != "TestMain" {
					g.tests = append(g.tests, s)
				}
				if !strings.HasPrefix(s.name, "Benchmark") {
					g.addUses(s, n, imports)
				}
				return false
			case *ast.ValueSpec:
				for _, name := range n.Names {
					g.addUses(symbol{pkg, name.Name}, n, imports)
				}
				return false
			}
			return true
		})
	}
	return nil
}

func inOtherModule(root fs.FS, dir string) bool {
	_, err := fs.Stat(root, path.Join(dir, "go.mod"))
	return dir != "." && (err == nil || inOtherModule(root, path.Dir(dir)))
}

// implied has the further marks that a test gets with a mark.
var implied = map[symbol][]string{{testrun, "OnMySQLInCI"}: {"OnMySQL"}}

// addUses notes everything that the declaration of user names.
func (g *graph) addUses(user symbol, declaration ast.Node, imports map[string][]string) {
	use := func(name string, pkgs ...string) {
		for _, pkg := range pkgs {
			s := symbol{pkg, name}
			g.users[s] = append(g.users[s], user)
			for _, step := range implied[s] {
				mark := symbol{testrun, step}
				g.users[mark] = append(g.users[mark], user)
			}
		}
	}
	ast.Inspect(declaration, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.Ident:
			use(n.Name, user.pkg)
		case *ast.SelectorExpr:
			if x, is := n.X.(*ast.Ident); is {
				use(n.Sel.Name, imports[x.Name]...)
			}
			g.addMethodUse(user, n.Sel.Name, imports["."])
			g.addUses(user, n.X, imports)
			return false
		}
		return true
	})
}

// addMethodUse notes the use of a method that any of some packages may declare. A symbol in between stands for
// all its users in one package, which keeps the graph small.
func (g *graph) addMethodUse(user symbol, name string, pkgs []string) {
	between := symbol{user.pkg, "?." + name}
	if g.users[between] == nil {
		for _, pkg := range pkgs {
			method := symbol{pkg, "." + name}
			g.users[method] = append(g.users[method], between)
		}
	}

	g.users[between] = append(g.users[between], user)
}
