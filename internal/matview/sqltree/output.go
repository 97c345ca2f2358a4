package sqltree

import (
	"strings"

	"github.com/sqlc-dev/oliphant/ast"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// outputName returns the name of an element of the select list. It returns "" for a plain column,
// and if the name that the database makes up is not known.
func (r *reader) outputName(target *ast.ResTarget) string {
	switch {
	case target.Name != "":
		return r.alias(target)
	case target.Val.GetColumnRef() != nil:
		return ""
	case r.dialect == sqldialect.PostgreSQL:
		return DerivedName(target.Val)
	}
	return r.writtenName(target)
}

// alias returns the name after AS. Only PostgreSQL turns it into lowercase.
func (r *reader) alias(target *ast.ResTarget) string {
	found, is := r.find(target.Val)
	if r.dialect == sqldialect.PostgreSQL || !is {
		return target.Name
	}
	for _, t := range r.tokens[found.end:] {
		if written := r.sql[t.Start:t.End]; strings.EqualFold(written, target.Name) {
			return written
		} else if written != ")" && !strings.EqualFold(written, "as") {
			break
		}
	}
	return target.Name
}

// DerivedName returns the name that PostgreSQL gives to an expression without AS.
func DerivedName(n *ast.Node) string {
	name, _ := derivedName(n)
	return name
}

// derivedName also says whether the name is weak. A weak name yields to that of a cast or a CASE
// around it.
func derivedName(n *ast.Node) (name string, weak bool) {
	last := func(names []*ast.Node) string { return names[len(names)-1].GetString_().GetSval() }
	unlessStrong := func(inner *ast.Node, own string) (string, bool) {
		if name, weak := derivedName(inner); !weak {
			return name, false
		}
		return own, true
	}
	switch node := n.GetNode().(type) {
	case *ast.Node_ColumnRef:
		return last(node.ColumnRef.Fields), false
	case *ast.Node_FuncCall:
		return last(node.FuncCall.Funcname), false
	case *ast.Node_TypeCast:
		return unlessStrong(node.TypeCast.Arg, last(node.TypeCast.TypeName.Names))
	case *ast.Node_CaseExpr:
		return unlessStrong(node.CaseExpr.Defresult, "case")
	case *ast.Node_CollateClause:
		return derivedName(node.CollateClause.Arg)
	case *ast.Node_CoalesceExpr:
		return "coalesce", false
	case *ast.Node_GroupingFunc:
		return "grouping", false
	case *ast.Node_MinMaxExpr:
		return strings.ToLower(strings.TrimPrefix(node.MinMaxExpr.Op.String(), "IS_")), false
	case *ast.Node_SqlvalueFunction:
		keyword := strings.TrimPrefix(node.SqlvalueFunction.Op.String(), "SVFOP_")
		return strings.ToLower(strings.TrimSuffix(keyword, "_N")), false
	case *ast.Node_AArrayExpr:
		return "array", false
	case *ast.Node_RowExpr:
		return "row", false
	case *ast.Node_AIndirection:
		name, weak = derivedName(node.AIndirection.Arg)
		for _, step := range node.AIndirection.Indirection {
			if field := step.GetString_(); field != nil {
				name = field.Sval
				weak = false
			}
		}
		return name, weak
	case *ast.Node_AExpr:
		if node.AExpr.Kind == ast.A_Expr_Kind_AEXPR_NULLIF {
			return "nullif", false
		}
	case *ast.Node_SubLink:
		switch node.SubLink.SubLinkType {
		case ast.SubLinkType_EXISTS_SUBLINK:
			return "exists", false
		case ast.SubLinkType_ARRAY_SUBLINK:
			return "array", false
		case ast.SubLinkType_EXPR_SUBLINK:
			return firstName(node.SubLink.Subselect.GetSelectStmt()), false
		}
	}
	return "?column?", true
}

// firstName returns the name that PostgreSQL gives to the first column of a query, or "" if that is
// a *.
func firstName(s *ast.SelectStmt) string {
	for s.Larg != nil {
		s = s.Larg
	}
	if len(s.TargetList) == 0 {
		return "column1"
	}
	first := s.TargetList[0].GetResTarget()
	if first.Name != "" {
		return first.Name
	}
	name, _ := derivedName(first.Val)
	return name
}

// nameMax is the length of the longest name of a column in MySQL.
const nameMax = 64

// writtenName returns the text of an expression, which SQLite and MySQL take as its name. It
// returns "" where they have further rules: for constants, comments, line breaks and long texts.
func (r *reader) writtenName(target *ast.ResTarget) string {
	found, is := r.find(target.Val)
	if !is || target.Val.GetAConst() != nil || r.word(found.first) == "+" || target.Val.GetTypeCast().GetLocation() < 0 {
		return ""
	}
	first := r.index(target.Location)
	end := found.end + found.first - first // as many parentheses close as have opened
	after := len(r.sql)
	if end < len(r.tokens) {
		after = int(r.tokens[end].Start)
	}
	name := strings.TrimSpace(r.sql[r.tokens[first].Start:after])
	unusual := func(c rune) bool { return c < ' ' || c > '~' || c == '#' || c == '\\' }
	if strings.ContainsFunc(name, unusual) || strings.Contains(name, "--") || strings.Contains(name, "/*") || r.dialect == sqldialect.MySQL && len(name) > nameMax {
		return ""
	}
	return name
}
