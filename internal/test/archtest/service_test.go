package archtest

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

const (
	facade = "applier/service"
	parts  = facade + "/internal/"
)

// inputOutput lists the packages with which code reaches the world outside of the process.
var inputOutput = []string{"os/...", "net/...", "database/...", "log/...", "io/fs", "syscall"}

func TestPartsOfAServiceStayApart(t *testing.T) {
	g := project(t)
	forbid := func(from string, imports, to []string, why string) {
		for _, imp := range imports {
			if matches(shortPath(imp), to) {
				t.Errorf("%s imports %s: %s", from, shortPath(imp), why)
			}
		}
	}
	named := func(path string) pkg {
		require.Contains(t, g.all, module+"/"+path)
		return g.all[module+"/"+path]
	}
	forbid(parts+"declaring/model", named(parts+"declaring/model").Imports, inputOutput, "the model only describes a service")
	peers := []string{parts + "deploying/deploy", parts + "deciding/ownsql", parts + "applying/project", parts + "deploying/takeover"}
	for _, peer := range peers {
		forbid(peer, named(peer).Deps, peers, "a part names what it needs of another in an interface")
	}
	for _, p := range g.own {
		if matches(p.shortPath(), []string{parts + "..."}) {
			forbid(p.shortPath(), p.Deps, []string{facade}, "no part knows the facade")
		}
	}
	const rules = "internal/servicestate/fence/fence.go"
	forbid(rules, fileImports(t, filepath.Join(root, rules)), append([]string{"internal/sql/viewstate"}, outside...),
		"the rules of the fence depend on its records alone")
}

// serviceMethodsMax limits the methods of service.Service, with unexported and promoted ones.
const serviceMethodsMax = 40

func TestServiceIsOnlyAFacade(t *testing.T) {
	methods := map[string]int{}
	embedded := map[string][]ast.Expr{}
	fset := token.NewFileSet()
	for _, file := range project(t).all[module+"/"+facade].files(false) {
		f, err := parser.ParseFile(fset, file, nil, parser.SkipObjectResolution)
		require.NoError(t, err)
		for n := range ast.Preorder(f) {
			switch n := n.(type) {
			case *ast.FuncDecl:
				if n.Recv != nil {
					methods[localType(n.Recv.List[0].Type)]++
				}
			case *ast.TypeSpec:
				embedded[n.Name.Name] = embeddedIn(n.Type)
			case *ast.StructType:
				for _, field := range n.Fields.List {
					if localType(field.Type) == "Service" {
						t.Errorf("%s: a part holds the Service: give it only the parts that it needs", fset.Position(field.Pos()))
					}
				}
			}
		}
	}
	count := 0
	for names := []string{"Service"}; len(names) > 0; names = names[1:] {
		count += methods[names[0]]
		for _, e := range embedded[names[0]] {
			require.Contains(t, embedded, localType(e), "%s: Service must not promote the methods of an interface or of another package", fset.Position(e.Pos()))
			names = append(names, localType(e))
		}
	}
	require.Positive(t, count)
	require.LessOrEqual(t, count, serviceMethodsMax, "give the new methods to the part that owns their state")
}

// localType returns T for T and *T. It returns "" for other types.
func localType(e ast.Expr) string {
	if pointer, is := e.(*ast.StarExpr); is {
		e = pointer.X
	}
	if name, is := e.(*ast.Ident); is {
		return name.Name
	}
	return ""
}

// embeddedIn returns the types that a struct embeds. For any other type, it returns the type itself.
func embeddedIn(e ast.Expr) (all []ast.Expr) {
	s, is := e.(*ast.StructType)
	if !is {
		return []ast.Expr{e}
	}
	for _, field := range s.Fields.List {
		if field.Names == nil {
			all = append(all, field.Type)
		}
	}
	return all
}
