package ivm

import (
	"slices"
	"strings"

	"github.com/waltz-log/waltz/internal/matview/sqltree"
	"github.com/waltz-log/waltz/internal/sql/sqldialect"
)

// On PostgreSQL, a sum has as many digits after the point as the longest of its values. A counter
// keeps those of values that have left: 6 + 0.5 - 0.5 is 6.0. That is the same number, but another
// text. So a view that makes a text of such a sum also keeps the largest scale in each group.

// pads reports whether the counter of an aggregate can get zeros that its values don't have.
func (c *compiler) pads(call *expr) bool {
	return c.Dialect == sqldialect.PostgreSQL && call.name != "count" && !c.fixedScale(call.args[0], map[*column]bool{})
}

// keepsScale reports whether a sum also keeps the largest scale of its values. That of a numeric without a
// scale always does, as readers would see the zeros.
func (c *compiler) keepsScale(call *expr) bool {
	return c.pads(call) && (c.trims || c.typeOf(call.args[0]).varied)
}

// fixedScale reports whether a number is known to have the same scale in all rows. seen has the
// answers for columns.
func (c *compiler) fixedScale(e *expr, seen map[*column]bool) bool {
	follow := func(source *expr) bool { return c.fixedScale(source, seen) }
	switch {
	case c.typeOf(e).kind == integer, e.constant():
		return true
	case e.kind == sqltree.Column && e.column.typ.varied:
		return false
	case e.kind == sqltree.Column:
		if _, known := seen[e.column]; !known {
			sources := e.item.table.sources(e.column)
			seen[e.column] = len(sources) <= 1 && every(sources, follow)
		}
		return seen[e.column]
	case e.kind == sqltree.Cast:
		hasPrecision := strings.ContainsAny(e.text[len(e.text)-1], "0123456789")
		return e.name == "numeric" && (hasPrecision || follow(e.args[0]))
	case e.name == "round", e.name == "trunc":
		return c.typeOf(e).kind == decimal && every(e.args[1:], (*expr).constant)
	case e.is("+"), e.is("-"), e.is("*"):
		return every(e.args, follow)
	}
	return false
}

// trimmed returns the sum of an aggregate with the scale that its present values give it.
func (g *grouping) trimmed(aggregated, sum *expr) *expr {
	scale := compose(typ{kind: integer, null: true}, "scale(?)", aggregated.args[0])
	largest := &expr{place: aggregated.place, kind: aggregate, name: "max"}
	largest.args = append([]*expr{scale}, aggregated.filters()...)
	largest.call = &call{arguments: 1, filters: aggregated.call.filters}
	return compose(g.typeOf(sum), "round(?, COALESCE(?, 0))", sum, g.result(largest))
}

// showsPadding reports whether the zeros of a counter can get into a text or JSON, in the steps or
// in some results.
func (c *compiler) showsPadding(results []*expr) bool {
	if len(c.paddedSums) == 0 {
		return false
	}
	all := slices.Clone(results)
	for _, t := range c.steps {
		for _, col := range t.columns {
			all = append(all, t.sources(col)...)
		}
		for _, p := range t.parts {
			all = append(all, p.conditions()...)
		}
	}
	seen := map[*column]bool{}
	fixed := map[*column]bool{}
	var padded func(e *expr) bool
	padded = func(e *expr) bool {
		switch k := c.typeOf(e).kind; {
		case k != decimal && k != unknown, seen[e.column], c.fixedScale(e, fixed):
			return false
		case e.kind == sqltree.Column:
			seen[e.column] = true
			return slices.Contains(c.paddedSums, e.column) || slices.ContainsFunc(e.item.table.sources(e.column), padded)
		}
		return slices.ContainsFunc(e.args, padded)
	}
	shows := func(e *expr) bool {
		t := c.typeOf(e)
		prints := t.kind == text && e.name != "to_char" || t.wide() || e.name == "scale"
		return prints && slices.ContainsFunc(e.args, padded)
	}
	return slices.ContainsFunc(all, func(e *expr) bool { return e.has(shows) })
}
