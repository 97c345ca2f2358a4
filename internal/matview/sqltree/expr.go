package sqltree

import (
	"cmp"
	"slices"
	"strings"

	"github.com/sqlc-dev/oliphant/ast"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

func (r *reader) exprs(nodes []*ast.Node) (all []*Expr) {
	for _, n := range nodes {
		all = append(all, r.expr(n))
	}
	return all
}

// expr reads an expression. n may be nil.
func (r *reader) expr(n *ast.Node) *Expr {
	if n == nil {
		return nil
	}
	whole, _ := r.find(n)
	return r.exprAt(n, whole)
}

// exprAt reads an expression whose tokens are known, or else empty.
func (r *reader) exprAt(n *ast.Node, whole span) *Expr {
	e := &Expr{At: max(0, at(n))}
	switch call, not := n.GetFuncCall(), n.GetBoolExpr(); {
	case n.GetColumnRef() != nil:
		r.column(e, n.GetColumnRef().Fields)
		return e
	case n.GetSubLink() != nil:
		r.subquery(e, n.GetSubLink())
		return e
	case n.GetGroupingFunc() != nil:
		e.Kind = Function
		e.Name = "grouping"
		e.Args = r.exprs(n.GetGroupingFunc().Args)
		e.Call = &Call{}
		return e
	case not.GetBoolop() == ast.BoolExprType_NOT_EXPR: // in x NOT IN (SELECT …), the operand has no text of its own
		e.Kind, e.Name, e.Args, e.Text = Operator, "not", r.exprs(not.Args), []string{"NOT (", ")"}
		return e
	case call != nil && (call.Over != nil || call.AggStar || call.AggDistinct || call.AggFilter != nil || call.AggOrder != nil || r.separator(call) != ""):
		r.call(e, call)
		return e
	}
	r.describe(e, n)
	if whole.end == 0 {
		refuse(e.At, "this expression can't be kept: write it in another way, or "+Unmaterialize)
	}
	operands := r.operands(n)
	slices.SortFunc(operands, func(a, b operand) int { return cmp.Compare(a.first, b.first) })
	rest := whole
	for _, o := range operands {
		e.Text = append(e.Text, r.text(span{rest.first, o.first}, whole))
		e.Args, rest.first = append(e.Args, r.exprAt(o.node, o.span)), o.end
	}
	e.Text = append(e.Text, r.text(rest, whole))
	r.checkPrecedence(e)
	return e
}

type operand struct {
	node *ast.Node
	span
}

// operands returns the expressions that stand directly in the text of another one.
func (r *reader) operands(parent *ast.Node) (all []operand) {
	var unit *ast.Node // MySQL: DAY in timestampdiff(DAY, a, b)
	if call := parent.GetFuncCall(); len(call.GetArgs()) > 0 && slices.Contains([]string{"timestampdiff", "timestampadd"}, r.function(call)) {
		unit = call.Args[0]
	}
	walk(parent.ProtoReflect(), func(m protoreflect.Message) bool {
		n, is := m.Interface().(*ast.Node)
		switch {
		case !is:
			return m.Descriptor().Name() != "TypeName"
		case n == unit:
			return false
		case n == parent, n.GetList() != nil, n.GetCaseWhen() != nil, n.GetNamedArgExpr() != nil, n.GetAIndices() != nil,
			n.GetString_() != nil, n.GetAStar() != nil, strings.HasSuffix(r.function(n.GetFuncCall()), "_escape"): // from LIKE … ESCAPE
			return true
		}
		found, is := r.find(n)
		if is {
			all = append(all, operand{n, found})
		} else if n.GetAConst() == nil { // such as YEAR in extract(YEAR FROM t)
			refuse(max(at(n), at(parent)), "this expression can't be kept: write it in another way, or "+Unmaterialize)
		}
		return false
	})
	return all
}

// function returns the name of a function, with its schema unless that is the built-in one.
func (r *reader) function(call *ast.FuncCall) string {
	name := strings.TrimPrefix(strings.Join(r.names(call.GetFuncname()), "."), "pg_catalog.")
	if strings.HasPrefix(name, "_") && r.dialect != sqldialect.PostgreSQL { // see mask
		return r.word(r.index(call.Location))
	}
	return name
}

var operators = map[ast.A_Expr_Kind]string{
	ast.A_Expr_Kind_AEXPR_OP_ANY: "any", ast.A_Expr_Kind_AEXPR_OP_ALL: "all",
	ast.A_Expr_Kind_AEXPR_DISTINCT: "is", ast.A_Expr_Kind_AEXPR_NOT_DISTINCT: "is", ast.A_Expr_Kind_AEXPR_IN: "in",
	ast.A_Expr_Kind_AEXPR_LIKE: "like", ast.A_Expr_Kind_AEXPR_ILIKE: "like", ast.A_Expr_Kind_AEXPR_SIMILAR: "similar",
	ast.A_Expr_Kind_AEXPR_BETWEEN: "between", ast.A_Expr_Kind_AEXPR_NOT_BETWEEN: "between",
	ast.A_Expr_Kind_AEXPR_BETWEEN_SYM: "between", ast.A_Expr_Kind_AEXPR_NOT_BETWEEN_SYM: "between",
}

// describe sets the kind and the name of an expression.
func (r *reader) describe(e *Expr, n *ast.Node) {
	switch n := n.Node.(type) {
	case *ast.Node_AConst:
		e.Kind, e.Name = Constant, constant(n.AConst)
	case *ast.Node_AExpr:
		e.Kind, e.Name = Operator, cmp.Or(operators[n.AExpr.Kind], r.word(r.index(n.AExpr.Location)))
		if n.AExpr.Kind == ast.A_Expr_Kind_AEXPR_NULLIF {
			e.Kind = Function
		}
		if e.Name == "operator" || r.dialect != sqldialect.PostgreSQL && strings.ContainsAny(e.Name, "?@") {
			refuse(int(n.AExpr.Location), "only the database's own operators can be kept, and no parameters")
		}
	case *ast.Node_BoolExpr:
		e.Kind, e.Name = Operator, r.word(r.index(n.BoolExpr.Location))
	case *ast.Node_NullTest, *ast.Node_BooleanTest:
		e.Kind, e.Name = Operator, "is"
	case *ast.Node_FuncCall:
		e.Kind, e.Name = Function, r.function(n.FuncCall)
	case *ast.Node_CoalesceExpr, *ast.Node_MinMaxExpr, *ast.Node_SqlvalueFunction:
		e.Kind, e.Name = Function, r.word(r.index(int32(e.At)))
	case *ast.Node_CaseExpr:
		e.Kind = Case
	case *ast.Node_TypeCast:
		t := n.TypeCast.TypeName
		if e.Kind, e.Name = Cast, strings.TrimPrefix(strings.Join(r.names(t.Names), "."), "pg_catalog."); len(t.ArrayBounds) > 0 {
			e.Name += "[]"
		}
	case *ast.Node_CollateClause:
		refuse(int(n.CollateClause.Location), "COLLATE can't be kept, as Waltz compares texts byte by byte: store a column in lower case, or write COLLATE when you read the report")
	case *ast.Node_GroupingSet:
		refuse(e.At, "grouping sets can't be kept: write a SELECT for each, with UNION ALL")
	case *ast.Node_ParamRef:
		refuse(e.At, "a view has no parameters: write the value")
	case *ast.Node_RowExpr:
		e.Name = "row"
	case *ast.Node_AArrayExpr, *ast.Node_AIndirection:
	default:
		refuse(e.At, "this expression can't be kept: write it with functions, or "+Unmaterialize)
	}
}

func constant(c *ast.A_Const) string {
	switch number := c.GetFval().GetFval(); {
	case c.Isnull:
		return "null"
	case c.GetBoolval() != nil:
		return "boolean"
	case strings.ContainsAny(number, "eE"):
		return "float"
	case strings.Contains(number, "."):
		return "decimal"
	case c.GetIval() != nil, number != "":
		return "integer"
	}
	return "string"
}

func (r *reader) column(e *Expr, fields []*ast.Node) {
	names := r.names(fields)
	if e.Kind, e.Name = Column, names[len(names)-1]; fields[len(fields)-1].GetAStar() != nil {
		e.Kind = Star
	}
	if len(names) > 3 {
		refuse(e.At, "write the column without its database")
	}
	if len(names) > 1 { // the database checks a schema before it, when the sink starts
		e.Table = names[len(names)-2]
	}
}

func (r *reader) subquery(e *Expr, link *ast.SubLink) {
	e.Kind, e.Query = Subquery, r.query(link.Subselect.GetSelectStmt())
	switch {
	case link.SubLinkType == ast.SubLinkType_EXISTS_SUBLINK:
		e.Name = "exists"
	case link.SubLinkType == ast.SubLinkType_EXPR_SUBLINK:
		e.Name = "scalar"
	case link.SubLinkType == ast.SubLinkType_ARRAY_SUBLINK:
		r.lacksIf(r.dialect != sqldialect.PostgreSQL, link, "ARRAY", "write a subquery with group_concat")
		e.Name = "array"
	case link.Testexpr.GetRowExpr() != nil:
		e.Args = r.exprs(link.Testexpr.GetRowExpr().Args)
		e.Name = r.quantifier(link, len(e.Args))
	default:
		e.Args = []*Expr{r.expr(link.Testexpr)}
		e.Name = r.quantifier(link, 1)
	}
}

// quantifier returns the name of a subquery that is compared with some values: in, or the operator
// and then any or all, as in "< all".
func (r *reader) quantifier(link *ast.SubLink, values int) string {
	at := int(link.Location)
	operator := r.names(link.OperName)
	switch {
	case values == 0:
		refuse(at, "the row before the subquery is empty: write its values")
	case len(operator) == 0:
		return "in"
	case len(operator) > 1:
		refuse(at, "only the database's own operators can be kept, and no parameters")
	}
	name := operator[0] + " any"
	if link.SubLinkType == ast.SubLinkType_ALL_SUBLINK {
		name = operator[0] + " all"
	}
	switch {
	case name == "= any":
		return "in"
	case r.dialect == sqldialect.MySQL && !slices.Contains([]string{"=", "<>", "<", "<=", ">", ">="}, operator[0]):
		r.lack(at, "MySQL and MariaDB take only =, <>, <, <=, > and >= before ANY and ALL: write EXISTS")
	case r.dialect == sqldialect.MySQL && values > 1 && name != "<> all":
		r.lack(at, "MySQL and MariaDB compare a row with a subquery only by IN and NOT IN: write EXISTS")
	}
	return name
}

// call reads an aggregate or a window function.
func (r *reader) call(e *Expr, call *ast.FuncCall) {
	e.Kind, e.Name, e.Args = Function, r.function(call), r.exprs(call.Args)
	e.Call = &Call{Distinct: call.AggDistinct, Within: call.AggWithinGroup, Filter: r.expr(call.AggFilter), Order: r.sorts(call.AggOrder)}
	e.Call.Separator = r.separator(call)
	if call.Over == nil {
		return
	}
	if e.Call.Over = true; call.AggOrder != nil {
		refuse(e.At, "the order of a window function belongs into OVER (…)")
	}
	w := call.Over
	if w.Name != "" {
		w = r.window(w.Name, e.At)
	}
	e.Call.Frame = r.frame(w)
	for range len(r.windows) + 1 {
		if e.Call.Partition = append(e.Call.Partition, r.exprs(w.PartitionClause)...); e.Call.Order == nil {
			e.Call.Order = r.sorts(w.OrderClause)
		}
		if w.Refname == "" {
			return
		}
		w = r.window(w.Refname, e.At)
	}
	refuse(e.At, "the window is defined by itself")
}

func (r *reader) window(name string, at int) *ast.WindowDef {
	i := slices.IndexFunc(r.windows, func(n *ast.Node) bool { return n.GetWindowDef().Name == name })
	if i < 0 {
		refuse(at, "there is no window %s", name)
	}
	return r.windows[i].GetWindowDef()
}

// frame returns the end of a window's definition, from ROWS, RANGE or GROUPS on.
func (r *reader) frame(w *ast.WindowDef) string {
	for _, offset := range r.exprs(slices.DeleteFunc([]*ast.Node{w.StartOffset, w.EndOffset}, func(n *ast.Node) bool { return n == nil })) {
		if offset.Kind != Constant && (offset.Kind != Cast || offset.Args[0].Kind != Constant) {
			refuse(offset.At, "the size of a frame must be a constant")
		}
	}
	_, sorted := located(&ast.List{Items: slices.Concat(w.PartitionClause, w.OrderClause)})
	frame, depth := span{}, 0
	for i := r.index(w.Location); i < len(r.tokens); i++ {
		switch r.word(i) {
		case "(":
			depth++
		case ")":
			if depth--; depth == 0 {
				if frame.first > 0 {
					frame.end = i
				}
				return r.text(frame, frame)
			}
		case "rows", "range", "groups":
			if depth == 1 && r.tokens[i].Start > sorted && r.word(i-1) != "." {
				frame.first = i
			}
		}
	}
	return ""
}

// checkDepth refuses a tree whose nodes are nested too deeply.
func (r *reader) checkDepth(tree proto.Message) {
	var descend func(from protoreflect.Message, depth int)
	descend = func(from protoreflect.Message, depth int) {
		if depth > depthMax {
			refuse(at(from.Interface()), "the SELECT is nested more than %d levels deep: divide it into several views", depthMax)
		}
		walk(from, func(m protoreflect.Message) bool {
			if _, is := m.Interface().(*ast.Node); !is || m.Interface() == from.Interface() {
				return true
			}
			descend(m, depth+1)
			return false
		})
	}
	descend(tree.ProtoReflect(), 0)
}
