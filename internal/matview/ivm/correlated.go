package ivm

import (
	"slices"

	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// The clauses after WHERE in a SELECT that has parameters. See [correlation].

// stepExprs returns the expressions of a SELECT that its steps evaluate, apart from FROM and WHERE.
func (s *clauses) stepExprs() []*expr {
	all := slices.Concat(s.exprs(), s.having, s.distinctOn)
	windows := collect(window, all...)
	needed := slices.Concat(s.groupBy, collect(aggregate, all...), windows, s.distinctOn)
	if s.tree.Distinct {
		needed = append(needed, s.outs...)
	}
	if s.limited() || len(s.distinctOn) > 0 {
		needed = append(needed, sorted(s.order)...)
	}
	if s.limited() || s.tree.Distinct || len(s.distinctOn)+len(windows) > 0 {
		needed = append(needed, s.having...)
	}
	return needed
}

func (s *clauses) limited() bool { return s.tree.Limit >= 0 || s.tree.Offset > 0 }

// global reports whether a SELECT aggregates all its rows into one.
func (s *clauses) global() bool { return s.aggregated() && len(s.groupBy) == 0 }

// correlated reports whether a step of a SELECT would have a parameter.
func (s *clauses) correlated() bool {
	needed := s.stepExprs()
	steps := len(needed) > 0 || s.aggregated() || s.limited() || s.tree.Distinct
	return steps && !every(slices.Concat(s.conditions(), needed), uncorrelated)
}

// changeAll replaces the expressions of a SELECT, apart from FROM and WHERE.
func (s *clauses) changeAll(with func(*expr) *expr) {
	s.change(with)
	s.groupBy = mapped(s.groupBy, with)
}

// finishCorrelated is like finish. Groups, partitions and LIMIT apply to each value of the
// parameters.
func (c *compiler) finishCorrelated(s *clauses) *query {
	if s.totals != nil && c.Dialect != sqldialect.MySQL {
		refuse(s.place, "a subquery that reads the query around it can't be kept with an empty grouping set: compute the total in another subquery")
	}
	tree := *s.tree
	s.tree = &tree
	if s.totals != nil {
		return c.finishTotals(s)
	}
	if s.global() {
		return c.finishGlobal(s)
	}
	pairs, inside := c.decorrelate(s.block, s.stepExprs())
	keys := inners(pairs)
	read := mapped(collect(parameter, slices.Concat(s.exprs(), s.having, s.distinctOn)...), inside) // the keys determine them
	s.changeAll(func(e *expr) *expr { return partitioned(inside(e), keys) })
	if s.aggregated() {
		s.groupBy = slices.Concat(keys, only(read, uncorrelated), s.groupBy)
	}
	if len(s.distinctOn) > 0 {
		s.distinctOn = slices.Concat(keys, s.distinctOn)
	}
	n := len(s.outs)
	s.outs = slices.Concat(s.outs, keys)
	limit := tree.Limit
	offset := tree.Offset
	each := s.limited() && !every(keys, (*expr).constant)
	if each {
		tree.Limit = -1
		tree.Offset = 0
	}
	q := c.finish(s)
	if each {
		q = c.limitEach(q, q.outs[n:], limit, offset)
	}
	q.where = append(q.where, c.matching(q.outs[n:], pairs)...)
	q.outs = q.outs[:n]
	return q
}

// partitioned returns an expression whose window functions have further keys in PARTITION BY.
func partitioned(e *expr, keys []*expr) *expr {
	return e.rewrite(func(e *expr) *expr {
		if e.kind != window {
			return nil
		}
		clauses := *e.call
		clauses.partition += len(keys)
		out := *e
		out.call = &clauses
		out.args = slices.Insert(slices.Clone(e.args), clauses.arguments+clauses.filters, keys...)
		return &out
	})
}

// limitEach plans LIMIT and OFFSET for each value of some keys.
func (c *compiler) limitEach(q *query, keys []*expr, limit, offset int64) *query {
	number := &expr{place: q.place, kind: window, name: "row_number", args: slices.Concat(keys, sorted(q.order))}
	number.call = &call{partition: len(keys), directions: mapped(q.order, func(k sortKey) string { return k.direction })}
	n := len(q.outs)
	q.outs = append(slices.Clone(q.outs), number)
	q = c.windows(q)
	number = q.outs[n]
	q.outs = q.outs[:n]
	if last := offset + limit; limit >= 0 && last >= 0 { // otherwise the sum has overflowed
		c.filter(q.block, []*expr{operator(number, "<=", integerOf(int(last)))})
	}
	if offset > 0 {
		c.filter(q.block, []*expr{operator(number, ">", integerOf(int(offset)))})
	}
	return q
}

// finishGlobal plans a correlated SELECT with aggregates and without GROUP BY. It has a row even
// for parameters that have no group, so the groups are left-joined.
func (c *compiler) finishGlobal(s *clauses) *query {
	pairs, inside := c.decorrelate(s.block, collect(aggregate, s.stepExprs()...))
	s.order = nil // one row needs neither this nor DISTINCT
	s.distinctOn = nil
	s.tree.Distinct = false
	if s.tree.Limit > 0 {
		s.tree.Limit = -1
	}
	s.changeAll(func(e *expr) *expr {
		return e.rewrite(func(e *expr) *expr {
			if e.kind == aggregate {
				return inside(e)
			}
			return nil
		})
	})
	g := c.group(s.place, s.block, inners(pairs), slices.Concat(s.outs, s.having), false)
	it := g.items[0]
	it.on = c.matching(mapped(inners(pairs), g.translate), pairs)
	s.block = &block{}
	c.addLeft(s.block, it)
	g.allowMissing()
	s.changeAll(g.translate)
	c.filter(s.block, s.having)
	s.having = nil
	return c.finish(s)
}

// finishTotals plans a correlated SELECT with an empty grouping set. Like in finishGlobal, the
// groups are left-joined.
func (c *compiler) finishTotals(s *clauses) *query {
	grouped := slices.Concat(s.groupBy, collect(aggregate, s.stepExprs()...))
	pairs, inside := c.decorrelate(s.block, grouped)
	s.changeAll(func(e *expr) *expr {
		return e.rewrite(func(e *expr) *expr {
			if slices.ContainsFunc(grouped, e.same) {
				return inside(e)
			}
			return nil
		})
	})
	keys := inners(pairs)
	g := c.group(s.place, s.block, slices.Concat(keys, s.groupBy), slices.Concat(s.exprs(), s.having), false)
	on := c.matching(mapped(keys, g.translate), pairs)
	b, translate := c.withTotals(g, s.totals, on...)
	q := s.on(b, translate)
	c.filter(q.block, mapped(s.having, translate))
	return c.finish(&clauses{query: q, tree: s.tree})
}

// allowMissing makes a missing row of the left-joined step stand for a group without rows.
func (g *grouping) allowMissing() {
	for i, result := range g.results {
		g.results[i][1] = g.orEmpty(result[0], result[1], g.items[0])
	}
}

// withoutRows has the values of the aggregates that are not null in an empty group, apart from
// count.
var withoutRows = [3]map[string]string{
	sqldialect.SQLite:     {"total": "0.0"},
	sqldialect.PostgreSQL: {"regr_count": "0"},
	sqldialect.MySQL:      {"bit_or": "0", "bit_xor": "0", "bit_and": "18446744073709551615"},
}

// orEmpty returns the value of an aggregate in a left-joined group, which is missing if it has no
// rows.
func (c *compiler) orEmpty(call, value *expr, group *item) *expr {
	t := c.typeOf(value)
	empty := withoutRows[c.Dialect][call.name]
	switch {
	case call.name == "count":
		return compose(typ{kind: integer}, "COALESCE(?, 0)", value)
	case empty != "":
		return compose(t, "COALESCE(?, "+empty+")", value)
	case t.null:
		return value
	}
	return c.ifPresent(group, value)
}

// ifPresent returns a value where a left-joined item has a row, and otherwise null.
func (c *compiler) ifPresent(it *item, value *expr) *expr {
	t := c.typeOf(value)
	t.null = true
	out := compose(t, "CASE WHEN ? IS NOT NULL THEN ? END", it.marker(), value)
	out.place = value.place
	out.name = optional
	return out
}

// combined returns what combine makes of some queries, such as their union. If they have
// parameters, it gets them with the same keys as further columns.
func (c *compiler) combined(branches []*query, combine func([]*query) *query) *query {
	var parameters []*expr
	for _, q := range branches {
		parameters = collect(parameter, slices.Concat(parameters, q.conditions(), q.outs)...)
	}
	if len(parameters) == 0 {
		return combine(branches)
	}
	n := len(branches[0].outs)
	equated := c.equatedAlike(branches)
	var pairs []pair
	for _, q := range branches {
		exprs := parameters
		if equated {
			exprs = nil
		}
		var inside func(*expr) *expr
		pairs, inside = c.decorrelate(q.block, exprs)
		q.outs = append(mapped(q.outs, inside), inners(pairs)...)
		q.order = only(q.order, func(k sortKey) bool { return uncorrelated(k.expr) })
		q.names = slices.Concat(q.names, make([]string, len(pairs)))
	}
	q := combine(branches)
	q.where = append(q.where, c.matching(q.outs[n:], pairs)...)
	q.outs = q.outs[:n]
	q.names = q.names[:n]
	return q
}

// equatedAlike reports whether some queries only equate the same parameters, with values of alike
// types.
func (c *compiler) equatedAlike(branches []*query) bool {
	first, _ := c.equated(branches[0].block)
	return every(branches, func(q *query) bool {
		pairs, ok := c.equated(q.block)
		return ok && every(q.outs, uncorrelated) && slices.EqualFunc(pairs, first, func(a, b pair) bool {
			return a.outer.same(b.outer) && alike(c.typeOf(a.inner), c.typeOf(b.inner))
		})
	})
}
