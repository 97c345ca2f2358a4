package archtest

import (
	"go/ast"
	"go/token"
	"go/types"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/tools/go/packages"

	"github.com/waltz-log/waltz/internal/test/testrun"
)

// A package-level variable may be a table, an error, a regular expression or an embedded
// file. Only its declaration may set it. If it could change, two users of the package
// would share state without knowing it.
func TestNoPackageKeepsState(t *testing.T) {
	testrun.Long(t)
	pkgs, err := packages.Load(&packages.Config{
		Dir:        root,
		BuildFlags: testrun.BuildFlags(),
		Mode:       packages.NeedName | packages.NeedFiles | packages.NeedCompiledGoFiles | packages.NeedImports | packages.NeedSyntax | packages.NeedTypes | packages.NeedTypesInfo,
	}, "./...")
	require.NoError(t, err)
	for _, p := range pkgs {
		for _, f := range p.Syntax {
			if ast.IsGenerated(f) {
				continue
			}
			checkDeclared(t, p, f)
			checkWrites(t, p, f)
		}
	}
}

// processWide has the exceptions. The parts of a process must share their connections, and the names of their
// views, without knowing each other.
// The caches of jsontype, shape and fingerprint have the results of pure functions, and a literal of waltz.Kind has no place for them.
var processWide = map[string]bool{"jsontype.checked": true, "shape.lossless": true, "fingerprint.flatTypes": true, "pgdial.connectors": true, "pgdial.loginRoutes": true, "pgdial.passwordHooks": true, "connlimit.Refusals": true, "mysql.accounts": true, "mysql.routes": true, "opened.views": true}

// checkDeclared reports package-level variables of types whose values are made to be
// changed.
func checkDeclared(t *testing.T, p *packages.Package, f *ast.File) {
	t.Helper()
	for _, decl := range f.Decls {
		gen, ok := decl.(*ast.GenDecl)
		if !ok || gen.Tok != token.VAR {
			continue
		}
		for _, spec := range gen.Specs {
			for _, name := range spec.(*ast.ValueSpec).Names {
				obj := p.TypesInfo.Defs[name]
				if obj != nil && name.Name != "_" && mutable(obj.Type()) && !processWide[p.Name+"."+name.Name] {
					t.Errorf("%s: variable %s of type %s is package-level state: put it into a struct", p.Fset.Position(name.Pos()), name.Name, obj.Type())
				}
			}
		}
	}
}

// mutable reports whether a type's values are made to be changed, such as a mutex or a
// channel.
func mutable(typ types.Type) bool {
	switch typ := types.Unalias(typ).(type) {
	case *types.Chan:
		return true
	case *types.Named:
		if pkg := typ.Obj().Pkg(); pkg != nil && (pkg.Path() == "sync" || pkg.Path() == "sync/atomic") {
			return typ.Obj().Name() != "Pool" // a pool has only spare memory, which acts like new memory
		}
		return mutable(typ.Underlying())
	case *types.Struct:
		for field := range typ.Fields() {
			if mutable(field.Type()) {
				return true
			}
		}
	}
	return false
}

// checkWrites reports code that assigns to a package-level variable, its elements or its
// fields, or takes its address. Variables in proto/ are exceptions, because generated
// descriptors are passed by address.
func checkWrites(t *testing.T, p *packages.Package, f *ast.File) {
	t.Helper()
	report := func(e ast.Expr, what string) {
		if v := packageVar(p, e); v != nil && !processWide[v.Pkg().Name()+"."+v.Name()] && !strings.HasPrefix(v.Pkg().Path(), module+"/proto/") {
			t.Errorf("%s: %s package-level variable %s", p.Fset.Position(e.Pos()), what, v.Name())
		}
	}
	ast.Inspect(f, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.AssignStmt:
			for _, lhs := range n.Lhs {
				report(lhs, "assigns to")
			}
		case *ast.IncDecStmt:
			report(n.X, "changes")
		case *ast.UnaryExpr:
			if n.Op == token.AND {
				report(n.X, "takes the address of")
			}
		case *ast.CallExpr:
			if id, ok := n.Fun.(*ast.Ident); ok && (id.Name == "delete" || id.Name == "clear") && len(n.Args) > 0 {
				report(n.Args[0], id.Name+"s from")
			}
		}
		return true
	})
}

// packageVar returns the package-level variable that an expression names, or names a part
// of. It returns nil if there is none.
func packageVar(p *packages.Package, e ast.Expr) *types.Var {
	for {
		switch x := e.(type) {
		case *ast.ParenExpr:
			e = x.X
		case *ast.IndexExpr:
			e = x.X
		case *ast.SelectorExpr:
			if _, qualified := p.TypesInfo.Uses[x.Sel].(*types.Var); qualified && p.TypesInfo.Selections[x] == nil {
				e = x.Sel
				continue
			}
			e = x.X
		case *ast.Ident:
			v, ok := p.TypesInfo.Uses[x].(*types.Var)
			if ok && v.Pkg() != nil && v.Parent() == v.Pkg().Scope() {
				return v
			}
			return nil
		default:
			return nil
		}
	}
}
