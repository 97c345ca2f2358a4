package translate

import (
	"cmp"
	"slices"

	"github.com/sqlc-dev/oliphant/ast"

	"github.com/waltz-log/waltz/internal/base/xslices"
	"github.com/waltz-log/waltz/sinks/internal/resolve"
)

// query translates a SELECT, and returns its columns.
func (t *translator) query(s *ast.SelectStmt) []value {
	defer func(outer *ast.SelectStmt, aggregates bool) {
		t.current = outer
		t.aggregates = aggregates
	}(t.current, t.aggregates)
	t.current = s
	t.aggregates = false
	whole := &ast.Node{Node: &ast.Node_SelectStmt{SelectStmt: s}}
	for _, n := range s.WithClause.GetCtes() {
		if s.WithClause.Recursive {
			t.refuse(n, "recursion", "write one join for each level")
		}
		t.query(n.GetCommonTableExpr().Ctequery.GetSelectStmt())
	}
	t.from(s.FromClause...)
	if s.Larg != nil {
		t.query(s.Larg)
		t.query(s.Rarg)
		if !t.mysql() && s.Rarg.Larg != nil {
			t.refuse(whole, "the precedence of these set operations", "put the inner one into a subquery in FROM")
		}
	}
	outputs := t.result.Values[s]
	columns := xslices.Map(outputs, func(c *resolve.Value) value { return t.output(whole, c) })
	t.conditions(t.list(s.WhereClause, s.HavingClause))
	if t.mysql() && (s.HavingClause != nil || s.WhereClause != nil && s.GroupClause == nil && !t.aggregates) {
		t.filtered = true
	}
	t.list(s.LimitCount, s.LimitOffset)
	for _, n := range s.WindowClause {
		t.window(n.GetWindowDef())
	}
	for _, n := range s.GroupClause {
		if n.GetGroupingSet() != nil {
			t.refuse(n, "a grouping set", "add the totals with UNION ALL")
			continue
		}
		v, _ := t.term(n, outputs)
		t.compare(n, equates, v)
	}
	if on := t.list(s.DistinctClause...); on != nil {
		t.refuse(on[0].node, "DISTINCT ON", "number the rows with row_number() in a subquery, and take the first")
	}
	if s.DistinctClause != nil || s.Larg != nil && (!s.All || s.Op != ast.SetOperation_SETOP_UNION) {
		for _, v := range columns {
			t.compare(cmp.Or(v.node, whole), equates, v)
		}
	}
	t.sort(s.SortClause, outputs, s.LimitCount != nil || s.LimitOffset != nil)
	return columns
}

func (t *translator) from(items ...*ast.Node) {
	for _, n := range items {
		switch join := n.GetJoinExpr(); {
		case join != nil:
			t.from(join.Larg, join.Rarg)
			t.conditions(t.list(join.Quals))
			for _, using := range t.result.Values[join] {
				t.compare(join.Rarg, equates, t.output(join.Rarg, using))
			}
			if t.mysql() && join.Jointype == ast.JoinType_JOIN_FULL {
				t.refuse(join.Rarg, "a full join", "write a left join, and add the other rows with UNION ALL")
			}
			if !t.mysql() && n != items[0] && oneOf(join.Jointype, ast.JoinType_JOIN_RIGHT, ast.JoinType_JOIN_FULL) {
				t.refuse(n, "a right or full join after other tables", "write it first")
			}
		case n.GetRangeSubselect() != nil:
			t.query(n.GetRangeSubselect().Subquery.GetSelectStmt())
			if n.GetRangeSubselect().Alias.GetColnames() != nil {
				t.refuse(n, "a list of columns after an alias", "name them with AS in the subquery")
			}
		case n.GetRangeVar() == nil:
			t.refuse(n, "a function in FROM", "store its rows in a table of the source")
		}
	}
}

// output returns a column as its own query or join sees it, which is n.
func (t *translator) output(n *ast.Node, c *resolve.Value) value {
	if v, done := t.columns[c]; done || c == nil {
		return v
	}
	var v value
	switch {
	case c.Column != nil:
		v = ofColumn(c.Column)
	case c.Expr != nil:
		v = t.expr(c.Expr)
	case len(c.From) == 1:
		v = t.column(c.From[0])
	default:
		v = t.call(n, "case", xslices.Map(c.From, func(from *resolve.Value) value { return t.branch(n, from) })...)
	}
	v.null = v.null || c.Optional
	t.columns[c] = v
	return v
}

// branch returns a column of an operand of a set operation. Only a constant can be converted there: another
// expression may give its name to the column, or be repeated in GROUP BY.
func (t *translator) branch(n *ast.Node, c *resolve.Value) value {
	v := t.output(n, c)
	if !v.constant {
		v.node = nil
	}
	return v
}

// column returns a column as other queries see it.
func (t *translator) column(c *resolve.Value) value {
	v := t.output(nil, c)
	if v.kind == literal {
		v.kind = text
	}
	if v.constant && v.kind.counted() {
		return t.refuse(v.node, "a column with an interval", oneUnit)
	}
	v.node = nil
	v.constant = false
	v.fields = nil
	return v
}

// term translates an element of GROUP BY or ORDER BY. If that means a column of the result, it returns that, too.
func (t *translator) term(n *ast.Node, outputs []*resolve.Value) (value, *resolve.Value) {
	i := int(n.GetAConst().GetIval().GetIval()) - 1
	if named := t.result.Values[n.GetColumnRef()]; named != nil {
		i = slices.Index(outputs, named[0])
	}
	if i < 0 || i >= len(outputs) {
		return t.expr(n), nil
	}
	return t.column(outputs[i]), outputs[i]
}

func (t *translator) window(w *ast.WindowDef) {
	if w == nil {
		return
	}
	for _, v := range t.list(w.PartitionClause...) {
		t.compare(v.node, equates, v)
	}
	t.sort(w.OrderClause, nil, true)
	for _, n := range slices.Concat(w.PartitionClause, w.OrderClause) {
		if key := cmp.Or(n.GetSortBy().GetNode(), n); t.mysql() && t.isAlias(nameOf(key.GetColumnRef().GetFields())) {
			t.refuse(key, "a column in a window that has the name of an alias", "write its table before it")
		}
	}
	const byRange = 2 // FRAMEOPTION_RANGE
	if offset := cmp.Or(w.StartOffset, w.EndOffset); offset != nil && w.FrameOptions&byRange != 0 {
		t.refuse(offset, "RANGE with a distance", "write ROWS, or a join")
	}
}

// isAlias reports whether the select list gives a name with AS.
func (t *translator) isAlias(name string) bool {
	return name != "" && slices.ContainsFunc(t.current.TargetList, func(n *ast.Node) bool { return n.GetResTarget().Name == name })
}
