package archtest

import (
	"go/ast"
	"go/parser"
	"go/token"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// messageReaders has the ends of the paths of the files that may search the text of an error.
var messageReaders = []string{
	// The text comes from a database or a library.
	"applier/foreign.go", "deploy/grants.go", "sqlite/faults.go", "/detach.go", "/blame.go", "zk/link.go", "sqlviews/errors.go", "viewdb/viewdb.go",
	"sqlcatalog/missing.go", "serve/run.go", "dryrun/misfit.go", "ownsql/misfit.go", "waltz/kind.go",
	// gRPC or a driver passes only the text on, and the same package writes that text.
	"secure/errors.go", "sqlviews/postgres.go", "rpc/wire/errors.go",
	// They only avoid saying something twice.
	"replication/trouble.go", "captured/replace.go",
	// They name the variable or the file that has set the flag with which a message begins.
	"config/config.go", "waltz/variables.go",
}

// A message must be free to change. The test sees only a search that has err.Error() as its argument.
func TestNoCodeSearchesTheTextOfOurErrors(t *testing.T) {
	for _, p := range project(t).own {
		if matches(p.shortPath(), []string{"applier/appliertest", "internal/test/...", "examples/..."}) {
			continue
		}
		for _, file := range p.files(false) {
			if slices.ContainsFunc(messageReaders, func(end string) bool { return strings.HasSuffix(file, end) }) {
				continue
			}
			positions := token.NewFileSet()
			f, err := parser.ParseFile(positions, file, nil, parser.SkipObjectResolution)
			require.NoError(t, err)
			for n := range ast.Preorder(f) {
				name, args := selectorCall(n)
				if !searchFunction.MatchString(name) || len(args) == 0 {
					continue
				}
				if inner, _ := selectorCall(args[0]); inner == "Error" {
					t.Errorf("%s searches the text of an error: use errors.Is, or an error with a field. "+
						"If the text comes from a database or a library, add the file to messageReaders", positions.Position(n.Pos()))
				}
			}
		}
	}
}

var searchFunction = regexp.MustCompile(`^(Contains|HasPrefix|HasSuffix|Cut|Index|LastIndex|MatchString|Find\w*String|Sscan)`)

// selectorCall returns the name and the arguments of a call such as x.Name(args), or "" for any other node.
func selectorCall(n ast.Node) (name string, args []ast.Expr) {
	if call, is := n.(*ast.CallExpr); is {
		if selector, is := call.Fun.(*ast.SelectorExpr); is {
			return selector.Sel.Name, call.Args
		}
	}
	return "", nil
}
