package translate

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"

	"github.com/sqlc-dev/oliphant/ast"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/internal/capture"
	"github.com/waltz-log/waltz/sinks/internal/resolve"
)

// operators has the table's names for the operators that are keywords.
var (
	operators = map[ast.A_Expr_Kind]string{
		ast.A_Expr_Kind_AEXPR_DISTINCT: "is_distinct_from", ast.A_Expr_Kind_AEXPR_NOT_DISTINCT: "is_not_distinct_from",
		ast.A_Expr_Kind_AEXPR_BETWEEN: "between", ast.A_Expr_Kind_AEXPR_NOT_BETWEEN: "between", ast.A_Expr_Kind_AEXPR_IN: "in",
		ast.A_Expr_Kind_AEXPR_NULLIF: "nullif", ast.A_Expr_Kind_AEXPR_OP_ANY: "any", ast.A_Expr_Kind_AEXPR_OP_ALL: "all",
	}
	likes = map[string]string{"~~": "like", "!~~": "not_like", "~~*": "ilike", "!~~*": "not_ilike"}
)

// intervalFields are the units of interval '1' day and its like, by the type's modifier.
var intervalFields = map[int]string{0: "", 2: "month", 4: "year", 8: "day", 1024: "hour", 2048: "minute", 4096: "second"}

func nameOf(parts []*ast.Node) string {
	name := xslices.Join(parts, ".", func(n *ast.Node) string { return n.GetString_().GetSval() })
	return strings.TrimPrefix(name, "pg_catalog.")
}

// list translates some expressions. It skips nil, and takes the items of a list.
func (t *translator) list(nodes ...*ast.Node) (all []value) {
	for _, n := range nodes {
		if n.GetList() != nil {
			all = append(all, t.list(n.GetList().Items...)...)
		} else if n.GetNode() != nil {
			all = append(all, t.expr(n))
		}
	}
	return all
}

// expr translates an expression, once.
func (t *translator) expr(n *ast.Node) value {
	v, done := t.exprs[n]
	if !done {
		v = t.translate(n)
		v.node = n
		v.key = cmp.Or(v.key, t.key(v.kind, v.text))
		t.exprs[n] = v
	}
	return v
}

func (t *translator) translate(n *ast.Node) value {
	keyword := func(name fmt.Stringer, affix string) string {
		return strings.ToLower(strings.Replace(name.String(), affix, "", 1))
	}
	switch e := n.Node.(type) {
	case *ast.Node_AConst:
		return t.constant(n)
	case *ast.Node_ColumnRef:
		return t.reference(n)
	case *ast.Node_AExpr:
		return t.operator(n, e.AExpr)
	case *ast.Node_FuncCall:
		return t.function(n, e.FuncCall)
	case *ast.Node_TypeCast:
		return t.cast(n, e.TypeCast)
	case *ast.Node_CaseExpr:
		return t.cases(n, e.CaseExpr)
	case *ast.Node_SubLink:
		return t.subquery(n, e.SubLink)
	case *ast.Node_BoolExpr:
		return t.call(n, keyword(e.BoolExpr.Boolop, "_EXPR"), t.list(e.BoolExpr.Args...)...)
	case *ast.Node_NullTest:
		return t.call(n, "is_null", t.expr(e.NullTest.Arg))
	case *ast.Node_BooleanTest:
		if e.BooleanTest.Booltesttype < ast.BoolTestType_IS_UNKNOWN {
			return t.call(n, "is_true", t.expr(e.BooleanTest.Arg))
		}
	case *ast.Node_CoalesceExpr:
		return t.call(n, "coalesce", t.list(e.CoalesceExpr.Args...)...)
	case *ast.Node_MinMaxExpr:
		return t.call(n, keyword(e.MinMaxExpr.Op, "IS_"), t.list(e.MinMaxExpr.Args...)...)
	case *ast.Node_SqlvalueFunction:
		v := t.call(n, keyword(e.SqlvalueFunction.Op, "SVFOP_"))
		v.zoned = e.SqlvalueFunction.Op == ast.SQLValueFunctionOp_SVFOP_CURRENT_TIMESTAMP
		return v
	case *ast.Node_CollateClause:
		if name := nameOf(e.CollateClause.Collname); name != "C" {
			return t.call(n, "COLLATE "+name, t.expr(e.CollateClause.Arg))
		}
		arg := t.expr(e.CollateClause.Arg)
		v := t.call(n, "::text", arg)
		v.collation = &capture.Collation{Provider: "libc", Locale: "C"}
		if oneOf(arg.kind, char, citext) {
			v.kind = arg.kind
		}
		return v
	}
	return t.refuse(n, "this expression", "")
}

func (t *translator) reference(n *ast.Node) value {
	column := xslices.Find(t.result.Values[n.GetColumnRef()], func(v *resolve.Value) bool { return v != nil })
	v := t.column(column)
	v.key = t.key(fmt.Sprintf("%p", column))
	t.filtered = t.filtered || v.filtered
	if v.kind == unknown && !t.explained {
		t.refuse(n, "a value of an unknown type", "read single columns of tables, or of views without problems")
	}
	return v
}

func (t *translator) operator(n *ast.Node, e *ast.A_Expr) value {
	name := nameOf(e.Name)
	if v, is := t.field(n); is {
		return v
	}
	switch items := elements(e.Rexpr); {
	case items != nil && name == "=" && e.Kind == ast.A_Expr_Kind_AEXPR_OP_ANY:
		return t.among(n, " IN ", t.expr(e.Lexpr), t.list(items...))
	case items != nil && name == "<>" && e.Kind == ast.A_Expr_Kind_AEXPR_OP_ALL:
		return t.among(n, " NOT IN ", t.expr(e.Lexpr), t.list(items...))
	}
	args := t.list(e.Lexpr, e.Rexpr)
	if e.Kind != ast.A_Expr_Kind_AEXPR_OP {
		name = cmp.Or(operators[e.Kind], likes[name], name)
	}
	if right := e.Rexpr.GetTypeCast(); t.mysql() && oneOf(name, "+", "-") && oneOf(args[0].kind, date, timestamp) &&
		hasKind(args, seconds, months) && modifier(right, 0) != 0 && right.Location < 0 { // MySQL has interval '1' day, too
		return value{kind: timestamp, null: args[0].null, zoned: args[0].zoned}
	}
	v := t.call(n, name, args...)
	if name == "nullif" && args[0].kind == integer && v.kind == bigint { // they are compared without a conversion
		v.kind = integer
	}
	return v
}

// elements returns the elements of ARRAY[…], or nil. PostgreSQL prints a list of varchars with a cast to text[].
func elements(n *ast.Node) []*ast.Node {
	cast := n.GetTypeCast()
	if cast == nil || nameOf(cast.TypeName.Names) != "text" {
		return n.GetAArrayExpr().GetElements()
	}
	items := cast.Arg.GetAArrayExpr().GetElements()
	for _, item := range items {
		if own := item.GetTypeCast(); own == nil || nameOf(own.TypeName.Names) != "varchar" {
			return nil
		}
	}
	return items
}

// among translates x = ANY (ARRAY[…]) and x <> ALL (ARRAY[…]).
func (t *translator) among(n *ast.Node, in string, x value, items []value) value {
	v := t.call(n, "in", append([]value{x}, items...)...)
	t.Edits = append(t.Edits, func(e resolve.Editor) {
		list := xslices.Join(items, ", ", func(item value) string { return operand(e, item) })
		replace(e, n, "("+operand(e, x)+in+"("+list+"))")
		e.Translated(n.GetAExpr().Rexpr.GetTypeCast().GetLocation())
	})
	return v
}

func (t *translator) function(n *ast.Node, call *ast.FuncCall) value {
	name := nameOf(call.Funcname)
	args := t.list(call.Args...)
	t.list(call.AggFilter)
	t.sort(call.AggOrder, nil, true)
	t.window(call.Over)
	if call.AggDistinct {
		t.compare(n, equates, args...)
	}
	if name == "string_agg" && t.mysql() {
		t.warn(n, "MySQL cuts the result at the reader's group_concat_max_len: raise that, or materialize the view")
	}
	if name == "date_part" {
		v := t.call(n, "extract", args...)
		v.node = n
		return t.call(n, "::float", v)
	}
	v := t.call(n, name, args...)
	v.zoned = v.zoned || name == "now" || oneOf(name, "date_trunc", "timezone") && hasKind(args, date)
	v.zoned = v.zoned != (name == "timezone")
	return v
}

// modifier returns a number in the parentheses after the type of a cast, or 0.
func modifier(cast *ast.TypeCast, i int) int {
	if all := cast.GetTypeName().GetTypmods(); i < len(all) {
		return int(all[i].GetAConst().GetIval().GetIval())
	}
	return 0
}

func (t *translator) cast(n *ast.Node, cast *ast.TypeCast) value {
	name := nameOf(cast.TypeName.Names) + strings.Repeat("[]", len(cast.TypeName.ArrayBounds))
	arg := t.expr(cast.Arg)
	arg.zoned = name == "timestamptz"
	if unit, known := intervalFields[modifier(cast, 0)]; known && name == "interval" && arg.kind == literal {
		for k := range intervals {
			if _, valid := read(arg.text+unit, k, false); valid {
				return value{kind: k, constant: true, text: arg.text + unit}
			}
		}
	}
	switch {
	case t.mysql() && cast.Location < 0 && plainTime.MatchString(arg.text) && // MySQL has date '…' and timestamp '…', too
		(name == "date" && plainPeriod.MatchString(arg.text) || name == "timestamp" && strings.Contains(arg.text, ":") && cast.TypeName.Typmods == nil):
		return value{kind: kinds[name]}
	case arg.kind == literal && t.enumNamed(name) != nil:
		v := t.call(n, "::text", arg)
		v.kind = enum
		v.declared = t.enumNamed(name)
		return v
	case name == "bpchar" && t.mysql(): // MySQL's cast to text, which is refused below
	case cast.TypeName.Typmods == nil:
		v := t.call(n, "::"+cmp.Or(string(kinds[name]), name), arg)
		v.zoned = arg.zoned
		return v
	case name == "numeric":
		return t.call(n, "::numeric", arg, number(strconv.Itoa(modifier(cast, 1))))
	}
	return t.refuse(n, "a cast to "+name+" with a length", "cast to a type without one, such as text")
}

// enumNamed returns the enum of a column of the query's tables, or nil.
func (t *translator) enumNamed(name string) *capture.Type {
	for _, read := range t.result.Tables {
		for i := range read.Found.Columns {
			if typ := &read.Found.Columns[i].Type; typ.Labels != nil && !typ.Array && oneOf(name, typ.Name, typ.Schema+"."+typ.Name) {
				return typ
			}
		}
	}
	return nil
}

func (t *translator) cases(n *ast.Node, e *ast.CaseExpr) value {
	conditions := t.list(e.Arg)
	results := t.list(e.Defresult)
	for _, when := range e.Args {
		conditions = append(conditions, t.expr(when.GetCaseWhen().Expr))
		results = append(results, t.expr(when.GetCaseWhen().Result))
	}
	if e.Arg != nil {
		t.call(n, "in", conditions...)
	} else {
		t.conditions(conditions)
	}
	v := t.call(n, "case", results...)
	v.null = v.null || e.Defresult == nil
	return v
}

func (t *translator) conditions(all []value) {
	for _, v := range all {
		if v.kind != boolean {
			t.call(v.node, "is_true", v)
		}
	}
}

func (t *translator) subquery(n *ast.Node, link *ast.SubLink) value {
	query := link.Subselect.GetSelectStmt()
	columns := t.query(query)
	switch {
	case link.SubLinkType == ast.SubLinkType_EXISTS_SUBLINK:
		return value{kind: boolean}
	case len(columns) != 1:
	case link.SubLinkType == ast.SubLinkType_EXPR_SUBLINK:
		v := t.column(t.result.Values[query][0])
		v.null = true
		v.key = 0
		return v
	case link.Testexpr != nil && (t.mysql() || link.OperName == nil):
		return t.call(n, cmp.Or(nameOf(link.OperName), "in"), t.expr(link.Testexpr), t.column(t.result.Values[query][0]))
	}
	return t.refuse(n, "this subquery", "write EXISTS")
}
