package ivm

import (
	"cmp"
	"slices"
	"strconv"

	"github.com/waltz-log/waltz/internal/matview/sqltree"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// query is a SELECT that needs no further step: expressions over a block. A query that reads it takes
// over the block.
type query struct {
	place
	*block
	names []string
	outs  []*expr
	order []sortKey
}

// on returns the query over another block.
func (q *query) on(b *block, translate func(*expr) *expr) *query {
	return &query{q.place, b, q.names, mapped(q.outs, translate), mapped(q.order, func(k sortKey) sortKey { return sortKey{translate(k.expr), k.direction} })}
}

func (q *query) exprs() []*expr { return slices.Concat(q.outs, sorted(q.order)) }

// clauses is a SELECT whose names are resolved, and whose FROM and WHERE are planned.
type clauses struct {
	*query
	tree       *sqltree.Select
	groupBy    []*expr
	having     []*expr
	distinctOn []*expr
	totals     *totals // nil unless a grouping set is empty
}

func (s *clauses) aggregated() bool {
	return len(s.groupBy) > 0 || len(s.having) > 0 || len(collect(aggregate, slices.Concat(s.exprs(), s.distinctOn)...)) > 0
}

// query plans a SELECT.
func (c *compiler) query(tree *sqltree.Select, env *environment) *query {
	s := c.clauses(tree, env, nil)
	quotients := mapped(s.outs, c.quotientIn)
	q := c.finish(s)

	// The query that reads the result may get it from a temporary table.
	q.outs = slices.Clone(q.outs)
	for i, origin := range quotients {
		if origin != nil {
			q.outs[i] = placed(q.outs[i], q.outs[i].place)
			q.outs[i].rounded = origin
		}
	}
	return q
}

// clauses resolves the names of a SELECT. outer is for those of the query around it, and may be nil.
func (c *compiler) clauses(tree *sqltree.Select, env *environment, outer *correlation) *clauses {
	names := env.scopeOf(tree, outer)
	env = names.environment
	at := place{env.view, tree.At}
	s := &clauses{query: &query{place: at, block: &block{}}, tree: tree}
	if tree.Union != nil {
		s.query = c.setOperation(at, tree, env)
		names.add("", s.names, s.outs)
	} else {
		if tree.From != nil {
			s.block, names.fields = c.from(tree.From, env)
		}
		rows := *names
		if tree.Grouping != nil {
			names.fields = c.tagged(names.fields)
		}
		c.outputs(s, names)
		names.aliases = s.query
		rows.aliases = s.query
		c.filter(s.block, conjuncts(c.scalar(tree.Where, &rows, "WHERE")))
	}
	for _, e := range tree.GroupBy {
		s.groupBy = append(s.groupBy, c.refuseCalls(c.listed(e, s.query, names, !names.has(e)), "GROUP BY"))
	}
	for _, e := range tree.DistinctOn {
		s.distinctOn = append(s.distinctOn, c.listed(e, s.query, names, true))
	}
	for _, by := range tree.OrderBy {
		s.order = append(s.order, sortKey{c.listed(by.Expr, s.query, names, true), by.Direction})
	}
	names.aliasesFirst = c.Dialect == sqldialect.MySQL
	names.grouped = s.groupBy
	s.having = conjuncts(c.bind(tree.Having, names))
	c.checkRoundingOfKeys(s.groupBy, slices.Concat(s.exprs(), s.having))
	c.checkCollationOf(s)
	c.restoreSubtypes(s)
	c.groupingSets(s)
	s.order = only(s.order, func(k sortKey) bool { return !k.constant() })
	s.inheritOrder()
	c.expand(s)
	return s
}

// change replaces the expressions that are evaluated after GROUP BY.
func (s *clauses) change(with func(*expr) *expr) {
	s.query = s.on(s.block, with)
	s.having = mapped(s.having, with)
	s.distinctOn = mapped(s.distinctOn, with)
}

func (c *compiler) outputs(s *clauses, names *scope) {
	for _, out := range s.tree.Columns {
		if out.Expr.Kind == sqltree.Star {
			for _, f := range names.star(out.Expr) {
				here := *f.expr
				here.place = place{names.view, out.Expr.At}
				s.names, s.outs = append(s.names, f.name), append(s.outs, &here)
			}
			continue
		}
		name := ""
		if out.Expr.Kind == sqltree.Column {
			name = out.Expr.Name
		}
		s.names, s.outs = append(s.names, cmp.Or(out.Name, name)), append(s.outs, c.bind(out.Expr, names))
	}
}

// listed resolves an element of GROUP BY or ORDER BY, which can be the number of an output, or with byName
// its name.
func (c *compiler) listed(e *sqltree.Expr, q *query, names *scope, byName bool) *expr {
	if e.Kind == sqltree.Constant && e.Name == "integer" {
		n, err := strconv.Atoi(e.Text[0])
		if err != nil || n < 1 || n > len(q.outs) {
			refuse(place{names.view, e.At}, "the SELECT has no column %s", e.Text[0])
		}
		return q.outs[n-1]
	}
	if out := c.output(q, e); out != nil && byName {
		return out
	}
	return c.bind(e, names)
}

// finish plans what comes after WHERE.
func (c *compiler) finish(s *clauses) *query {
	if s.correlated() {
		return c.finishCorrelated(s)
	}
	q := s.query
	if s.aggregated() {
		g := c.group(q.place, q.block, s.groupBy, slices.Concat(q.exprs(), s.having, s.distinctOn), len(s.groupBy) == 0)
		b, translate := c.withTotals(g, s.totals)
		q = q.on(b, translate)
		s.distinctOn = mapped(s.distinctOn, translate)
		c.filter(q.block, mapped(s.having, translate))
	}
	n := len(q.outs)
	q.outs = slices.Concat(q.outs, s.distinctOn)
	if q = c.windows(q); len(s.distinctOn) > 0 {
		number := &expr{place: q.place, kind: window, name: "row_number", args: slices.Concat(q.outs[n:], sorted(q.order))}
		number.call = &call{partition: len(s.distinctOn), directions: mapped(q.order, func(k sortKey) string { return k.direction })}
		q.outs = append(q.outs[:n], number)
		q = c.windows(q)
		c.filter(q.block, []*expr{equal(q.outs[n], integerOf(1))})
		q.outs = q.outs[:n]
	}
	if s.tree.Distinct && s.tree.Op == sqltree.Union { // INTERSECT and EXCEPT have made groups already
		g := c.group(q.place, q.block, q.outs, nil, false)
		q = q.on(g.block, g.translate)
	}
	if s.tree.Limit >= 0 || s.tree.Offset > 0 {
		q = c.limit(q, s.tree.Limit, s.tree.Offset)
	}
	return q
}
